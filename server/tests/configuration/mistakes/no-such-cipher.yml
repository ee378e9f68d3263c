cipher-suites: [NOPE]
# error: NOPE
