module oxetcd.invalid/generate

go 1.26.0
