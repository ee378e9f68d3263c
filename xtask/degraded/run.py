#!/usr/bin/env python3
"""What clientv3 clients see while a member is degraded but not dead.

Usage: [JOBS=3] run.py FOLDER[,FOLDER,FOLDER] [EVENT...]   (default: all but random)

A folder holds the program etcd: of all members, or of one each.

Needs root, go, strace, nft, ip, mount and unshare. An event takes about 45 s, and
JOBS of them run at a time. Each gets three fresh members with default timeouts,
data on a tmpfs, and network, mount and process namespaces of its own. Only the
compiled clients stay behind, in the temp dir.

Every client knows all three endpoints and has kube-apiserver's keepalive
settings. They begin 20 puts and 20 linearizable gets a second, with deadlines of
10 s. At each member there start 2 plain watchers, 2 with require-leader ("rl"),
and the keep-alives of 4 leases with a TTL of 10 s. The event begins at 0 s and is
healed at 25 s; the load ends at 35 s.

Events:
  hang-leader, hang-follower  its fsync and fdatasync do not return
  cut-follower, cut-leader    its peer packets are dropped; clients still reach it
  slow-leader, slow-follower  its syncs take 300 ms
  slow-all                    control: must cause no leader change
  cut-all                     control, healed at 6 s: calls must fare as with etcd
  none                        control
  random                      25 hangs, slowdowns and cuts of 1 to 8 s each, in about
                              150 s; only missed, puts_twice and puts_lost count

Prints a header and one row an event, separated by tabs. Times are in ms.
  *_fail_early    failed calls begun before 5 s (100 of a kind from 0 s on)
  *_fail_later    failed calls begun from 5 s on (600 of a kind, 400 before 25 s)
  *_p50, *_p99    time to the answer or error of the calls begun from 15 s to 25 s;
                  a call that the healing saves shows here, not as failed
  *_ended         watches whose channel closed (of 6); they are not opened again
  *_delay         longest time from a put's acknowledgement to its event at a
                  surviving watcher ("-" if none survived)
  missed          such events that never came, summed over the watchers
  leases_lost     given up by their client or gone at the server (of 12)
  leader_changes  elections won, even by the same member (sampled 4 times a second)
  puts_twice      puts applied more than once, at any member after healing
  puts_lost       acknowledged puts absent at any member after healing
  healed_at       when the healing was really done: distrust a row if it is late
  load            the machine's load average at the end

The calls' errors go to standard error. This measures and does not judge: the exit
status is 0 if every event has its row, otherwise 2.
"""

import hashlib
import http.client
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

SCRIPT = Path(__file__).resolve()
MEMBERS = (1, 2, 3)
CLIENT_PORT, PEER_PORT = 2379, 2380
GROUP_BASE = 7000  # A member's group id tells the firewall who opened a connection.
LOAD_SECONDS = 35
LIMIT_SECONDS = 400
RANDOM_FAULTS = 25
SYNC_DELAY = {"hang": "300s", "slow": "300ms"}

EVENTS = {  # name: fault, whom it strikes, seconds
    "hang-leader": ("hang", "leader", 25),
    "hang-follower": ("hang", "follower", 25),
    "cut-follower": ("cut", "follower", 25),
    "cut-leader": ("cut", "leader", 25),
    "slow-leader": ("slow", "leader", 25),
    "slow-follower": ("slow", "follower", 25),
    "slow-all": ("slow", "all", 25),
    "cut-all": ("cut", "all", 6),
    "none": (None, "nobody", 25),
}
COLUMNS = [
    "event", "put_fail_early", "get_fail_early", "put_fail_later", "get_fail_later",
    "put_p50", "put_p99", "get_p50", "get_p99", "plain_ended", "rl_ended", "plain_delay", "rl_delay", "missed",
    "leases_lost", "leader_changes", "puts_twice", "puts_lost", "healed_at", "load",
]


def note(text):
    sys.stderr.write(f"# {text}\n")


def give_up(why):
    note(why)
    sys.exit(2)


def run(*command, **options):
    subprocess.run(command, check=True, **options)


def sleep_until(moment):
    time.sleep(max(0, moment - time.monotonic()))


def wait_for(what, probe):
    end = time.monotonic() + 30
    while time.monotonic() < end:
        if found := probe():
            return found
        time.sleep(0.1)
    give_up(f"waited in vain for {what}")


def address(member):
    return f"127.0.0.1{member}"


def url(member, port):
    return f"http://{address(member)}:{port}"


def ask(member, path, **request):
    """The member's answer through its JSON gateway, or None."""
    connection = http.client.HTTPConnection(address(member), CLIENT_PORT, timeout=2)
    try:
        connection.request("POST", f"/v3/{path}", json.dumps(request))
        reply = connection.getresponse()
        return json.load(reply) if reply.status == 200 else None
    except (OSError, http.client.HTTPException):
        return None
    finally:
        connection.close()


class Cluster:
    """Three members, with their files in the current directory."""

    def __init__(self, programs):
        self.programs = dict(zip(MEMBERS, programs.split(",") * len(MEMBERS)))
        self.processes = {}
        self.tracers = {}
        run("nft", "add table ip degraded")
        run("nft", "add chain ip degraded marks { type filter hook output priority 0; }")
        run("nft", "add chain ip degraded cuts { type filter hook input priority 0; }")
        for member in MEMBERS:
            run("nft", f"add rule ip degraded marks ct state new tcp dport {PEER_PORT}"
                       f" meta skgid {GROUP_BASE + member} ct mark set {member}")
            self.start(member)
        wait_for("the members to serve", lambda: all(map(self.serves, MEMBERS)))

    def start(self, member):
        command = [
            f"{self.programs[member]}/etcd",
            f"--name=m{member}",
            f"--data-dir=data{member}",
            f"--listen-client-urls={url(member, CLIENT_PORT)}",
            f"--advertise-client-urls={url(member, CLIENT_PORT)}",
            f"--listen-peer-urls={url(member, PEER_PORT)}",
            f"--initial-advertise-peer-urls={url(member, PEER_PORT)}",
            "--initial-cluster=" + ",".join(f"m{m}={url(m, PEER_PORT)}" for m in MEMBERS),
        ]
        with open(f"log{member}", "a") as log:
            self.processes[member] = subprocess.Popen(
                command, stdout=log, stderr=log, group=GROUP_BASE + member)

    def last_words(self, member):
        """How the member ended, or None while it runs."""
        status = self.processes[member].poll()
        if status is not None:
            return f"m{member} exited with {status}: {Path(f'log{member}').read_text()[-400:]!r}"

    def serves(self, member):
        if words := self.last_words(member):
            give_up(words)
        return ask(member, "kv/range", key="eA==")

    def leader(self):
        for member in MEMBERS:
            status = ask(member, "maintenance/status")
            if status and status.get("leader") == status["header"]["member_id"]:
                return member

    def cut(self, members):
        matches = []
        for member in members:
            matches += [f"ct mark {member}",
                        f"ip daddr {address(member)} tcp dport {PEER_PORT}",
                        f"ip saddr {address(member)} tcp sport {PEER_PORT}"]
        run("nft", ";".join(f"add rule ip degraded cuts {match} drop" for match in matches))

    def delay_syncs(self, member, delay):
        self.tracers[member] = subprocess.Popen([
            "strace", "-qq", "-f", "-o", f"syncs{member}", "-p", str(self.processes[member].pid),
            "-e", "trace=fsync,fdatasync", "-e", f"inject=fsync,fdatasync:delay_enter={delay}"])

    def strike(self, fault, whom, leader):
        victims = {"leader": [leader], "follower": [leader % 3 + 1], "all": MEMBERS, "nobody": []}
        if fault == "cut":
            self.cut(victims[whom])
        else:
            for member in victims[whom]:
                self.delay_syncs(member, SYNC_DELAY[fault])

    def heal(self):
        """Returns whether the fault has struck: strace may have caught no sync."""
        for tracer in self.tracers.values():
            tracer.kill()
        run("nft", "flush chain ip degraded cuts")
        for tracer in self.tracers.values():
            tracer.wait()
        has_struck = all("sync(" in Path(f"syncs{member}").read_text() for member in self.tracers)
        self.tracers.clear()
        for member in MEMBERS:
            if words := self.last_words(member):
                note(f"{words}; starting it again")
                self.start(member)
        return has_struck


def random_faults(cluster):
    struck = 0
    while struck < RANDOM_FAULTS:
        fault, whom, _ = random.choice([event for event in EVENTS.values() if event[0]])
        cluster.strike(fault, whom, wait_for("a leader", cluster.leader))
        time.sleep(random.uniform(1, 8))
        struck += cluster.heal()
        time.sleep(random.uniform(0, 2))


def measure(programs, clients_program, scratch, event):
    """Prints one row. Runs as process 1 of new namespaces, so all ends with it."""
    run("ip", "link", "set", "lo", "up")
    run("mount", "-t", "tmpfs", "-o", "size=2g", "degraded", scratch)
    os.chdir(scratch)
    cluster = Cluster(programs)
    clients = subprocess.Popen([clients_program, *(url(m, CLIENT_PORT) for m in MEMBERS)],
                               stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    if clients.stdout.readline() != "ready\n":
        give_up("the clients did not start")

    leader = wait_for("a leader", cluster.leader)
    print("start", file=clients.stdin, flush=True)
    start = time.monotonic()
    if event == "random":
        random_faults(cluster)
    else:
        fault, whom, seconds = EVENTS[event]
        cluster.strike(fault, whom, leader)
        sleep_until(start + seconds)
        if not cluster.heal():
            give_up("strace caught no sync: the event did not happen")
    healed_at = round(1000 * (time.monotonic() - start))
    sleep_until(start + LOAD_SECONDS)

    output, _ = clients.communicate()
    if clients.returncode:
        give_up("the clients did not finish")
    row = json.loads(output)
    row.update(event=event, healed_at=healed_at, load=round(os.getloadavg()[0], 1))
    for kind in ("put", "get"):
        for error, count in row[f"{kind}_errors"].items():
            note(f"{count} {kind}s: {error}")
    print(*(row[column] for column in COLUMNS), sep="\t")


def build_clients():
    source = SCRIPT.parent / "clients"
    text = b"".join((source / name).read_bytes() for name in ("main.go", "go.mod", "go.sum"))
    cache = Path(tempfile.gettempdir(), f"degraded-clients-{hashlib.sha256(text).hexdigest()[:12]}")
    cache.mkdir(mode=0o700, exist_ok=True)
    if cache.lstat().st_uid != os.geteuid():
        give_up(f"{cache} belongs to another user")
    program = cache / "clients"
    if not program.exists():
        fresh = cache / str(os.getpid())
        if subprocess.call(["go", "build", "-buildvcs=false", "-o", fresh, "."], cwd=source):
            give_up("the clients did not build")
        fresh.rename(program)
    return program


def measure_all(programs, clients_program, scratch, events):
    """Prints the table, and tells whether it is complete."""
    started = []

    def isolated(event):
        process = subprocess.Popen(
            ["unshare", "--net", "--pid", "--mount-proc", "--kill-child",
             sys.executable, SCRIPT, "--inside", programs, clients_program, scratch, event],
            env={"PATH": os.environ["PATH"]},
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        started.append(process)
        try:
            return process.communicate(timeout=LIMIT_SECONDS)
        except subprocess.TimeoutExpired:
            process.kill()
            return "", process.communicate()[1] + f"not done in {LIMIT_SECONDS} s"

    print(*COLUMNS, sep="\t", flush=True)
    pool = ThreadPoolExecutor(int(os.environ.get("JOBS", "3")))
    try:
        for event, (row, remarks) in zip(events, pool.map(isolated, events)):
            print(row, end="", flush=True)
            for line in remarks.splitlines():
                note(f"{event}: {line.removeprefix('# ')}")
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
        for process in started:
            process.kill()
        pool.shutdown()
    return all(process.returncode == 0 for process in started)


def main(arguments):
    if arguments[:1] == ["--inside"] and os.getpid() == 1:
        return measure(*arguments[1:])
    if not arguments or arguments[0].startswith("-"):
        give_up(__doc__)
    folders = [Path(folder).resolve() for folder in arguments[0].split(",")]
    programs, events = ",".join(map(str, folders)), arguments[1:] or list(EVENTS)
    for folder in folders:
        if not os.access(folder / "etcd", os.X_OK):
            give_up(f"no etcd in {folder}")
    if not set(events) <= {*EVENTS, "random"}:
        give_up("the events are: random " + " ".join(EVENTS))
    if os.geteuid() != 0:
        give_up("needs root")
    for tool in ("go", "strace", "nft", "ip", "mount", "unshare"):
        if not shutil.which(tool):
            give_up(f"needs {tool}")
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: give_up("interrupted"))
    with tempfile.TemporaryDirectory(prefix="degraded-run-") as scratch:
        return 0 if measure_all(programs, build_clients(), scratch, events) else 2


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
