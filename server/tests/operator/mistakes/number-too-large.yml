max-concurrent-streams: 5000000000
# error: :1: max-concurrent-streams: the number 5000000000 where a whole number from 0 is wanted
