// Permissions in words, and the effective rights of a user on a key.
import { grantsOfUser } from "../etcd/rights.js";
import { NO_END, contains, keySpan, prefixSpan } from "../etcd/spans.js";
import { brief, unescaped, visibleName } from "../text/bytes.js";
import { choice, input } from "../ui/dialog.js";
import { badge, div, fill, h, loading } from "../ui/dom.js";

/** @param {Span} span */
function describeSpan({ start, end }) {
  if (end === NO_END) return start === "\0" ? "all keys" : `keys from ${brief(start)}`;
  if (end === keySpan(start).end) return `key ${brief(start)}`;
  return end === prefixSpan(start).end ? `prefix ${brief(start)}` : `range [${brief(start)}, ${brief(end)})`;
}

/** @param {Grant} grant */
export const describe = (grant) => `${grant.type.toLowerCase()} on ${describeSpan(grant)}`;

/** @param {string} user @param {Bytes} key */
async function verdicts(user, key) {
  const covering = (await grantsOfUser(user)).filter((grant) => contains(grant, key));
  return ["read", "write"].map((right) => {
    const reasons = covering
      .filter(({ type }) => type.toLowerCase().includes(right))
      .map((grant) => `Role ${visibleName(grant.role)} grants ${describe(grant)}.`);
    if (reasons.length > 0) return div("row", badge(`may ${right}`, "good"), reasons.join(" "));
    return div(
      "row",
      badge(`may not ${right}`, "bad"),
      `No role of ${visibleName(user)} grants it on this key.`,
    );
  });
}

/** @param {string[]} users */
export function explainer(users) {
  const user = choice("Rights of", users, visibleName);
  const key = input("On key", { required: true, placeholder: "Key" });
  const answer = h("div", { role: "status" });
  const form = h(
    "form",
    { class: "card padded stack" },
    div("row search", user, key, h("button", {}, "Explain")),
    answer,
  );
  form.oninput = () => fill(answer);
  form.onsubmit = (event) => {
    event.preventDefault();
    fill(
      answer,
      loading(() => verdicts(user.value, unescaped(key.value))),
    );
  };
  return form;
}
