module oxetcd.invalid/judge

go 1.26.0
