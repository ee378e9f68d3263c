name: [a]
# error: :1: name: a list where a text (in quotes) is wanted
