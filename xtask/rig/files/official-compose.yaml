# Official members, each configured in another common way. The first two keep their data below the working directory.
x-environment: &environment
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_INITIAL_CLUSTER: m1=http://m1:2380,m2=http://m2:2380,m3=http://m3:2380

services:
  m1:
    image: localhost/etcd:official
    pull_policy: never
    command: /usr/local/bin/etcd --name m1 --advertise-client-urls http://m1:2379 --initial-advertise-peer-urls http://m1:2380
    environment: *environment
    ports: ["127.0.0.1:2301:2379"]
    volumes: ["m1:/var/lib/etcd"]
  m2:
    image: localhost/etcd:without-workdir
    pull_policy: never
    environment:
      <<: *environment
      ETCD_NAME: m2
      ETCD_ADVERTISE_CLIENT_URLS: http://m2:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://m2:2380
    ports: ["127.0.0.1:2302:2379"]
    volumes: ["m2:/m2.etcd"]
  m3:
    image: localhost/etcd:official
    pull_policy: never
    entrypoint: /usr/local/bin/etcd
    command: --name m3 --data-dir /data --advertise-client-urls http://m3:2379 --initial-advertise-peer-urls http://m3:2380
    environment: *environment
    ports: ["127.0.0.1:2303:2379"]
    volumes: ["m3:/data"]

volumes:
  m1:
  m2:
  m3:
