module oxetcd.invalid/judge

go 1.27.0
