#!/bin/sh
# kubeadm without its preflight checks, which inspect the host's kernel and pull images.
case $* in
    *phase*) ;;
    join* | "upgrade node"*) set -- "$@" --skip-phases=preflight ;;
esac
exec /tools/kubeadm "$@"
