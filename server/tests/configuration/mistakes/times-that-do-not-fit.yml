heartbeat-interval: 300
# error: --election-timeout[1000ms] should be at least as 5 times as --heartbeat-interval[300ms]
