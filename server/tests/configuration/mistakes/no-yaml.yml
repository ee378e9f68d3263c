name: a
  b: c
# error: :2: 
