/** One character per byte, as `atob` returns it. Such strings compare in etcd's key order. */
type Bytes = string;
/** The keys from `start` up to, but without, `end`. An `end` of "\0" is no bound. */
type Span = { start: Bytes; end: Bytes };
type Entry = { key: Bytes; value: Bytes; version: number; created: number; modified: number; lease: string };
type Change = Entry & { deleted: boolean };
type Grant = Span & { role: string; type: string; wire: Wire.Permission };
type Child = Node | string | false | undefined | Child[];
/** Shows another address of the same page. */
type Follower = (params: URLSearchParams) => void;
/** Builds a page; `signal` aborts when the user leaves it. It is rebuilt for each address unless it gives a follower. */
type View = (params: URLSearchParams, signal: AbortSignal, onAddress: (follow: Follower) => void) => Child;
/** The page of keys, as the open key or folder sees it. */
type Page = {
  revision: number;
  /** The open tab of the folder. */
  tab: string;
  list(): void;
  changed(key?: Bytes): void;
  changedFolder(prefix: Bytes, report: string, done?: boolean): void;
  travel(revision: number): void;
};
/** A key to write. `ttl` is what a file gives for its lease, `source` the key that a rename removes. */
type Incoming = { key: Bytes; value: Bytes; lease: string; ttl?: number; source?: Entry; place?: string };

/** A row of the tree: a folder if it has `list`. */
type Item = { key: Bytes; label: string; count?: number; v2?: boolean; list?: Lister };
/** Loads one page of rows. `next` loads the one after it, and `later` finds the row of a key beyond this page. */
type Lister = () => Promise<{
  items: Item[];
  next?: Lister;
  later?: (key: Bytes) => Promise<Item | undefined>;
  heading?: string;
  note?: string;
  whenEmpty?: string;
}>;

/** The gateway's JSON: 64-bit numbers are strings, bytes are base64, zero values are absent. */
declare namespace Wire {
  type Header = { revision: string; member_id: string };
  type KeyValue = {
    key: string;
    value?: string;
    version?: string;
    create_revision?: string;
    mod_revision: string;
    lease?: string;
  };
  type Permission = { permType?: string; key?: string; range_end?: string };
  type Member = { ID: string; name?: string; clientURLs?: string[]; isLearner?: boolean };
  type Alarm = { memberID: string; alarm: string };
  type Lease = { ID: string; TTL?: string; grantedTTL?: string; keys?: string[] };
  type Status = {
    header: Header;
    version: string;
    storageVersion?: string;
    leader?: string;
    isLearner?: boolean;
    raftTerm: string;
    raftIndex: string;
    raftAppliedIndex: string;
    dbSize?: string;
    dbSizeInUse?: string;
    dbSizeQuota?: string;
    errors?: string[];
  };
  type RevisionAt = { revision: number | null; earliest: number | null; latest: number | null };
  type Timeline = { now_ms: number; at?: RevisionAt; times_ms: (number | null)[] };
  type Author = { user: string } | "lease_ended" | null;
  type Limit = { kind: string; subject: string; max: number; used: number; refusals: number };
  type Limits = { limits: Limit[]; caller: string; is_caller_root: boolean };
  type Decoded = { yaml?: string; redactedYaml?: string; note?: string };
  type V2Node = {
    key: string;
    value?: string;
    dir?: boolean;
    nodes?: V2Node[];
    ttl?: number;
    createdIndex: number;
    modifiedIndex: number;
  };
  type Responses = {
    "kv/range": { header: Header; kvs?: KeyValue[]; count?: string; more?: boolean };
    "kv/txn": {
      header: Header;
      succeeded?: boolean;
      responses?: { response_range?: { kvs?: KeyValue[] }; response_delete_range?: { deleted?: string } }[];
    };
    "lease/grant": Lease;
    "lease/timetolive": Lease;
    "lease/leases": { leases?: Lease[] };
    "cluster/member/list": { members: Member[] };
    "maintenance/status": Status;
    "maintenance/alarm": { alarms?: Alarm[] };
    "auth/authenticate": { token: string };
    "auth/status": { enabled?: boolean; authRevision?: string };
    "auth/user/list": { users?: string[] };
    "auth/user/get": { roles?: string[] };
    "auth/role/list": { roles?: string[] };
    "auth/role/get": { perm?: Permission[] };
    [other: string]: unknown;
  };
  type Streams = {
    watch: {
      header: Header;
      watch_id?: string;
      created?: boolean;
      canceled?: boolean;
      cancel_reason?: string;
      compact_revision?: string;
      events?: { type?: string; kv: KeyValue }[];
    };
    "lease/keepalive": Lease;
    "maintenance/snapshot": { blob?: string; remaining_bytes?: string };
  };
}
