listen-peer-urls: http://127.0.0.1
# error: :1: listen-peer-urls: invalid value "http://127.0.0.1": URL address does not have the form "host:port": http://127.0.0.1
