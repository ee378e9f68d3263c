name: a
# error: has a no-break space
