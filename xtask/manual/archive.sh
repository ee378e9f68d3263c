# docs/archive.md: a deleted key comes back from the archive alone.
needs curl
follow docs/archive.md "A restore drill" >printed
[ ! -e drill.etcd ]
grep "all objects are intact" printed
grep -x paid printed
