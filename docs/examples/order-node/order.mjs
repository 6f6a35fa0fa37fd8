// Requests a guest's removal, signs it and waits: node order.mjs KEY.pem qemu|lxc VMID NAME
import { createHash, createPrivateKey, sign } from "node:crypto";
import { readFileSync } from "node:fs";

process.on("uncaughtException", error => {
  console.error(/** @type {Error | undefined} */ (error.cause)?.message || error.message);
  process.exit(1);
});

/** @type {(path: string, body?: object) => Promise<any>} */
async function call(path, body) {
  const reply = await fetch(process.env.WRIT_URL + path, {
    method: body ? "POST" : "GET",
    headers: { Authorization: `Bearer ${process.env.WRIT_TOKEN}`, "Content-Type": "application/json" },
    body: JSON.stringify(body),
  });
  if (reply.ok) return reply.json();
  const problem = /** @type {{detail?: string}} */ (await reply.json().catch(() => ({})));
  throw new Error(`${reply.status}: ${problem.detail ?? reply.statusText}`);
}

const [keyFile, type, vmid, name] = process.argv.slice(2);
const key = createPrivateKey(readFileSync(keyFile));
const fingerprint = "SHA256:" + createHash("sha256").update("\0\0\0\x0bssh-ed25519\0\0\0\x20")
  .update(/** @type {string} */ (key.export({ format: "jwk" }).x), "base64url").digest("base64").replace("=", "");

// Request. Proxmox VE reuses numbers, so name the guest that you mean.
const intent = { class: "guest-destroy", target: { guest: { type, vmid: Number(vmid) } } };
const { nonce, document } = await call("/v1/requests", { intent, expect: { name }, reason: "trying the API" });

// Sign. Read the document first, because the signature authorizes whatever it says.
const payload = Buffer.from(document, "base64"), doc = JSON.parse(payload.toString());
if (doc.class !== intent.class || doc.target.guest.vmid !== Number(vmid) || doc.expect.name !== name) {
  throw new Error(`this is not what was requested: ${payload}`);
}
const kind = "application/vnd.writ.op.v1+json";
const signature = sign(null, Buffer.from(`DSSEv1 ${kind.length} ${kind} ${payload.length} ${payload}`), key);
await call(`/v1/requests/${nonce}/signatures`, { key: fingerprint, signature: signature.toString("base64") });

// Wait. Each call returns at the next change, or before a proxy times out.
/** @type {Record<string, string>} */
let order = { version: "none" };
while (order.phase !== "ended" && order.phase !== "stranded") {
  order = await call(`/v1/orders/${nonce}?wait=20s&seen=${order.version}`);
  console.log(order.phase, order.outcome ?? order.waits_for ?? "", order.why ?? "");
}
process.exitCode = order.outcome === "succeeded" ? 0 : 1;
