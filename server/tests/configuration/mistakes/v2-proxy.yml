proxy: 'on'
# error: --proxy=on is not supported: there is no v2 proxy
