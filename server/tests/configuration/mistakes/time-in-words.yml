backend-batch-interval: ten milliseconds
# error: :1: backend-batch-interval: expected a duration such as 40s, or an integer of nanoseconds, found "ten milliseconds"
