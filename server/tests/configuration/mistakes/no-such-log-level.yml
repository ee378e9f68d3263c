log-level: loud
# error: unrecognized level: "loud"
