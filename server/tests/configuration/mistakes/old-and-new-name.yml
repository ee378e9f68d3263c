experimental-memory-mlock: true
memory-mlock: false
# error: cannot set --experimental-memory-mlock and --memory-mlock at the same time
