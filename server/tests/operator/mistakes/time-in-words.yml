backend-batch-interval: ten milliseconds
# error: :1: backend-batch-interval: "ten milliseconds" where a time such as 40s, or a whole number of nanoseconds, is wanted
