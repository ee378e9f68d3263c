// Dialogs that change users and roles. Each resolves to whether it did.
import { acceptsCertificate, call, requireLogin, session } from "../etcd/gateway.js";
import { grantsOfRole } from "../etcd/rights.js";
import { NO_END, keySpan, prefixSpan, toWire } from "../etcd/spans.js";
import { unescaped, visibleName } from "../text/bytes.js";
import { ask, choice, field, input } from "../ui/dialog.js";
import { div, note, toast } from "../ui/dom.js";

/** A password that is typed twice, because a typo in root's would lock out the only administrator. */
function newPassword() {
  const [first, second] = ["Password", "Repeat the password"].map((label) =>
    input(label, { type: "password", required: true, autocomplete: "new-password" }),
  );
  const read = () => {
    if (first.value !== second.value) throw new Error("The two passwords differ.");
    return first.value;
  };
  return { element: [field(first), field(second)], read };
}

function newName() {
  const name = input("Name", { required: true });
  const read = () => {
    if (name.value !== name.value.trim()) throw new Error("The name begins or ends with a space.");
    return name.value;
  };
  return { element: field(name), read };
}

export function addUser() {
  const [name, password] = [newName(), newPassword()];
  return ask({ title: "New user", verb: "Add" }, [name.element, password.element], () =>
    call("auth/user/add", { name: name.read(), password: password.read() }),
  );
}

/** @param {string} name */
export async function changePassword(name) {
  const password = newPassword();
  const done = await ask(
    { title: `New password for ${visibleName(name)}`, verb: "Change" },
    password.element,
    () => call("auth/user/changepw", { name, password: password.read() }),
  );
  if (!done) return false;
  // The change has revoked the user's tokens.
  if (name === session.user && session.token)
    await requireLogin("Your password was changed. Log in with the new one.");
  else toast(`The password of ${visibleName(name)} was changed.`);
  return true;
}

export function addRole() {
  const name = newName();
  return ask({ title: "New role", verb: "Add" }, name.element, () =>
    call("auth/role/add", { name: name.read() }),
  );
}

/** @param {string} user @param {string[]} roles */
export function grantRole(user, roles) {
  const names = ["", ...roles.filter((name) => name !== "root"), "root"];
  const role = choice("Role", names, (name) => (name ? visibleName(name) : "Choose a role"));
  role.required = true;
  return ask({ title: `Grant a role to ${visibleName(user)}`, verb: "Grant" }, field(role), () =>
    call("auth/user/grant", { user, role: role.value }),
  );
}

/**
 * etcd replaces a role's permission on the same range, so the access that it had is granted again.
 * @param {string} name @param {string} type @param {Span} span
 */
async function addPermission(name, type, span) {
  const { key, range_end } = toWire(span);
  const held = (await grantsOfRole(name)).find(
    ({ wire }) => wire.key === key && (wire.range_end ?? "") === range_end,
  );
  const permType = held && held.type !== type ? "READWRITE" : type;
  await call("auth/role/grant", { name, perm: { permType, key, range_end } });
}

/** @param {string} name */
export function grantPermission(name) {
  const type = choice("Access", ["read", "write", "readwrite"]);
  const scope = choice("On", ["prefix", "key", "range", "all keys"]);
  const key = input("Key", { required: true });
  const end = input("End of the range, excluded", { disabled: true, placeholder: "no end" });
  scope.onchange = () =>
    ([key.disabled, end.disabled] = [scope.value === "all keys", scope.value !== "range"]);
  return ask(
    { title: `Grant a permission to ${visibleName(name)}`, verb: "Grant" },
    [type, scope, key, end].map((control) => field(control)),
    () => {
      const start = key.disabled ? "" : unescaped(key.value);
      const span = scope.value === "key" ? keySpan(start) : prefixSpan(start);
      if (!end.disabled) span.end = unescaped(end.value) || NO_END;
      if (span.end !== NO_END && span.end <= span.start)
        throw new Error("The end of the range must come after its first key.");
      return addPermission(name, type.value.toUpperCase(), span);
    },
  );
}

/** @param {"Delete" | "Revoke"} verb @param {string} what @param {Parameters<typeof call>[0]} path @param {object} message */
export const takeAway = (verb, what, path, message) =>
  ask(
    { title: `${verb} ${what}?`, verb, danger: true },
    note("Clients that depend on it lose their access."),
    () => call(path, message),
  );

export async function enable() {
  const { certificate } = session;
  const lockedOut = certificate && !(await acceptsCertificate());
  const outlook = lockedOut
    ? div(
        "banner",
        `This locks you out of the console: the certificate named ${certificate} cannot be used through a ` +
          "reverse proxy or a separate HTTP port. First replace it with one that has no common name.",
      )
    : certificate && note(`Your certificate then makes you the user ${certificate}.`);
  return ask(
    { title: "Turn authentication on?", verb: "Turn on", danger: true },
    [
      note(
        "Clients without credentials are refused from then on. It requires a user root with the role root.",
      ),
      outlook,
    ],
    () => call("auth/enable"),
  );
}

export function disable() {
  return ask(
    { title: "Turn authentication off?", verb: "Turn off", danger: true },
    note("Every client can then read and write all keys."),
    async () => {
      await call("auth/disable");
      if (session.user) location.reload();
    },
  );
}
