module oxetcd.invalid/generate

go 1.27.0
