name: [a]
# error: :1: name: expected a quoted string, found a list
