cert-file: a.pem
# error: :1: unknown key "cert-file": its key in a file is client-transport-security.cert-file
