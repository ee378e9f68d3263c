# docs/autopilot.md.
voters() { [ "$(etcdctl member list | grep -c 'started.*false$')" = "$1" ]; }

follow docs/autopilot.md "Three members"
has greeting hello --endpoints 127.0.0.3:2379
follow docs/autopilot.md "Growing and shrinking"
eventually voters 3
wait ${pids[4]} ${pids[5]}
