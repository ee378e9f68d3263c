data-dir: /dev/null
# error: --data-dir: /dev/null is not a directory
