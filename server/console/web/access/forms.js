// Dialogs that change users and roles. Each resolves to whether it did.
import { acceptsCertificate, call, session } from "../etcd/gateway.js";
import { NO_END, keySpan, prefixSpan, toWire } from "../etcd/spans.js";
import { unescaped } from "../text/bytes.js";
import { ask, choice, field, input } from "../ui/dialog.js";
import { div, note } from "../ui/dom.js";

const newPassword = () =>
  input("Password", { type: "password", required: true, autocomplete: "new-password" });

export function addUser() {
  const [name, password] = [input("Name", { required: true }), newPassword()];
  return ask({ title: "New user", verb: "Add" }, [field(name), field(password)], () =>
    call("auth/user/add", { name: name.value, password: password.value }),
  );
}

/** @param {string} name */
export function changePassword(name) {
  const password = newPassword();
  return ask({ title: `New password for ${name}`, verb: "Change" }, field(password), () =>
    call("auth/user/changepw", { name, password: password.value }),
  );
}

export function addRole() {
  const name = input("Name", { required: true });
  return ask({ title: "New role", verb: "Add" }, field(name), () =>
    call("auth/role/add", { name: name.value }),
  );
}

/** @param {string} user @param {string[]} roles */
export function grantRole(user, roles) {
  const role = choice("Role", [...roles.filter((name) => name !== "root"), "root"]);
  return ask({ title: `Grant a role to ${user}`, verb: "Grant" }, field(role), () =>
    call("auth/user/grant", { user, role: role.value }),
  );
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
    { title: `Grant a permission to ${name}`, verb: "Grant" },
    [type, scope, key, end].map((control) => field(control)),
    () => {
      const start = key.disabled ? "" : unescaped(key.value);
      const span = scope.value === "key" ? keySpan(start) : prefixSpan(start);
      if (!end.disabled) span.end = unescaped(end.value) || NO_END;
      return call("auth/role/grant", { name, perm: { permType: type.value.toUpperCase(), ...toWire(span) } });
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
