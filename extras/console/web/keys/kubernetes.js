// Kubernetes objects. The member decodes them; the page only recognises them, so that a Secret stays hidden even if that fails.
import { request, session } from "../etcd/gateway.js";
import { brief, toArray } from "../text/bytes.js";
import { isJson } from "../text/formats.js";
import { size } from "../text/units.js";
import { messageOf } from "../ui/dom.js";

const KEPT_RESULTS = 16;
const ENCRYPTED = "k8s:enc:";
const CBOR = "\xd9\xd9\xf7";
const HIDDEN = "# The data of this Secret is hidden.";

/** The user's last results, because History shows each version twice. @returns {Map<Bytes, Wire.Decoded>} */
function recentResults() {
  const kept = session.kept.get("decoded");
  const recent = kept instanceof Map ? kept : new Map();
  session.kept.set("decoded", recent);
  return recent;
}

/** The kind in the envelope of protobuf: field 2 of field 1, after `apiVersion`. @param {Bytes} value */
function kindOf(value) {
  if (!value.startsWith("k8s\0\n") || value[6] !== "\n") return undefined;
  const at = 10 + value.charCodeAt(7);
  return value.slice(at, at + value.charCodeAt(at - 1));
}

/** The kind of an object in JSON, as custom resources are stored. @param {Bytes} value @returns {Bytes | undefined} */
function kindOfJson(value) {
  if (!value.includes('"apiVersion"') || !isJson(value)) return undefined;
  const { apiVersion, kind, metadata } = JSON.parse(value);
  return typeof apiVersion === "string" && typeof kind === "string" && metadata ? kind : undefined;
}

/** In protobuf, CBOR or JSON. @param {Bytes} value */
const isSecret = (value) =>
  kindOf(value) === "Secret" ||
  (value.startsWith(CBOR) && /kind[Ff]Secret/.test(value)) ||
  (value.includes('"Secret"') && isJson(value) && JSON.parse(value).kind === "Secret");

/** @param {Bytes} value */
export const isKubernetes = (value) =>
  ["k8s\0", ENCRYPTED, CBOR].some((magic) => value.startsWith(magic)) ||
  Boolean(kindOfJson(value)) ||
  isSecret(value);

/** One line about a value, without a Secret's data. @param {Bytes} value */
export function summary(value, limit = 120) {
  if (!isKubernetes(value)) return brief(value, limit);
  const kind = value.startsWith(ENCRYPTED) ? "Encrypted" : isSecret(value) ? "Secret" : kindOf(value);
  return `${brief(kind || kindOfJson(value) || "Kubernetes object", 60)}, ${size(value.length)}`;
}

/** @param {Bytes} value @returns {Promise<Wire.Decoded>} */
async function ask(value) {
  const recent = recentResults();
  const known = recent.get(value);
  if (known) return known;
  const result = await (await request("console/decode", { method: "POST", body: toArray(value) })).json();
  if (recent.size >= KEPT_RESULTS) recent.clear();
  recent.set(value, result);
  return result;
}

/**
 * `yaml` is absent if the value cannot be decoded; `redacted` is present for a Secret.
 * @param {Bytes} value @returns {Promise<{yaml?: string, redacted?: string, note?: string}>}
 */
export async function decode(value) {
  if (!isKubernetes(value)) return {};
  const { yaml, redactedYaml, note } = await ask(value).catch(
    (error) => /** @type {Wire.Decoded} */ ({ note: `The value was not decoded. ${messageOf(error)}` }),
  );
  return {
    yaml: yaml || undefined,
    redacted: redactedYaml || (!yaml && isSecret(value) ? HIDDEN : undefined),
    note,
  };
}
