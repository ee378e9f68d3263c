cert-file: a.pem
# error: :1: unknown key "cert-file": it stands under client-transport-security.cert-file in a file
