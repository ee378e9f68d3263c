max-concurrent-streams: 5000000000
# error: :1: max-concurrent-streams: expected a non-negative integer, found the number 5000000000
