initial-advertise-peer-urls: http://127.0.0.1:9
# error: --initial-cluster has default=http://localhost:2380 but missing from --initial-advertise-peer-urls=http://127.0.0.1:9
