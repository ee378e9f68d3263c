heartbeat-interval: abc
# error: :1: heartbeat-interval: expected a non-negative integer, found "abc"
