heartbeat-interval: abc
# error: :1: heartbeat-interval: "abc" where a whole number from 0 is wanted
