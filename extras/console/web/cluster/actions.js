// Maintenance actions. Each asks for confirmation first.
import { call, isRefusal, stream } from "../etcd/gateway.js";
import { toArray } from "../text/bytes.js";
import { Sha256 } from "../text/sha256.js";
import { size } from "../text/units.js";
import { ask, field, input } from "../ui/dialog.js";
import { download, fill, messageOf, note, toast } from "../ui/dom.js";

const HASH_BYTES = 32;

export function defragment() {
  return ask(
    { title: "Defragment this member?", verb: "Defragment" },
    note("This rewrites its database to release unused space. It needs disk space for a second copy."),
    async (signal) => {
      await call("maintenance/defragment", {}, signal);
      toast("Defragmented.");
    },
  );
}

export async function compact() {
  const { header } = await call("maintenance/status");
  const revision = input("Oldest revision to keep", {
    type: "number",
    min: 1,
    required: true,
    value: header.revision,
  });
  return ask(
    { title: "Compact the history?", verb: "Compact", danger: true },
    field(revision, "Older versions of all keys are discarded on all members. This cannot be undone."),
    async (signal) => {
      await call("kv/compaction", { revision: revision.value, physical: true }, signal);
      toast("Compacted.");
    },
  );
}

export function snapshot() {
  const progress = note("The file holds all keys and users, unencrypted.");
  return ask({ title: "Download a snapshot?", verb: "Download" }, progress, async (signal) => {
    const parts = [];
    const hash = new Sha256();
    // The database, whose length the first message gives, is followed by its hash.
    let [received, length, trailer] = [0, 0, ""];
    try {
      for await (const { blob = "", remaining_bytes = 0 } of stream("maintenance/snapshot", [{}], signal)) {
        const bytes = atob(blob);
        length ||= bytes.length + Number(remaining_bytes);
        if (received < length) hash.update(bytes);
        else trailer += bytes;
        // The browser can move blobs to disk; arrays would stay in memory.
        parts.push(new Blob([toArray(bytes)]));
        fill(progress, `${size((received += bytes.length))} of ${size(length)} received…`);
      }
    } catch (error) {
      throw new Error(`${messageOf(error)} Nothing was saved.`, { cause: error });
    }
    if (received !== length + HASH_BYTES) throw new Error("The snapshot was cut off. Nothing was saved.");
    if (trailer !== hash.digest())
      throw new Error("The snapshot does not match its hash. Nothing was saved.");
    download("snapshot.db", parts);
    toast(`Saved ${size(received)}; length and hash are correct.`);
  });
}

/** @param {Wire.Member} member */
export function moveLeader({ ID, name }) {
  return ask(
    { title: `Make ${name} the leader?`, verb: "Move leader" },
    note("Writes pause for a moment."),
    () =>
      call("maintenance/transfer-leadership", { targetID: ID }).catch((cause) => {
        if (!isRefusal(cause, /timed out/)) throw cause;
        throw new Error(`${name} did not become the leader in time. It may be unreachable or lagging.`, {
          cause,
        });
      }),
  );
}

/** @param {Wire.Alarm} alarm @param {string} memberName */
export function disarm(alarm, memberName) {
  return ask(
    { title: `Disarm ${alarm.alarm} on ${memberName}?`, verb: "Disarm", danger: true },
    note("The alarm returns if its cause is still there."),
    () => call("maintenance/alarm", { ...alarm, action: "DEACTIVATE" }),
  );
}
