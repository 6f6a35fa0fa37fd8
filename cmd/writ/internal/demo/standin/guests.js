// Lists and removes the demo's guests with the same calls as Proxmox VE's page.

/** @typedef {{vmid: number, name?: string, node: string, type: string, tags?: string}} Guest */

const [rows, problem, log] = document.querySelectorAll('tbody, [role=alert], [role=log]');
let csrf = '';
let listed = ''; // unchanged rows aren't drawn again, so that their buttons keep the focus
let task = ''; // the path of the last removal's task

/**
 * @param {string} method
 * @param {string} path
 * @param {URLSearchParams} [body]
 * @returns {Promise<any>} the answer's data
 */
async function call(method, path, body) {
  const headers = { 'X-Requested-With': 'XMLHttpRequest', CSRFPreventionToken: csrf };
  const reply = await fetch(`/api2/extjs${path}`, { method, headers, body });
  if (!reply.ok) throw new Error(`${reply.status} ${reply.statusText}`);
  const answer = await reply.json();
  if (!answer.success) throw new Error(new DOMParser().parseFromString(answer.message, 'text/html').body.textContent ?? '');
  return answer.data;
}

/** @param {Guest} guest */
async function remove({ node, type, vmid }) {
  task = problem.textContent = log.textContent = '';
  const upid = await call('DELETE', `/nodes/${node}/${type}/${vmid}?purge=0&destroy-unreferenced-disks=0`);
  task = `/nodes/${node}/tasks/${encodeURIComponent(upid)}`;
}

/** @param {Guest} guest */
function rowOf(guest) {
  const row = document.createElement('tr');
  for (const text of [guest.vmid, guest.name, guest.tags]) row.insertCell().append(String(text ?? ''));
  const button = row.insertCell().appendChild(document.createElement('button'));
  button.textContent = 'Remove';
  button.ariaLabel = `Remove ${guest.name ?? guest.vmid}`;
  button.onclick = () => remove(guest).catch(error => { problem.textContent = error.message; });
  return row;
}

async function refresh() {
  /** @type {Guest[]} */
  const guests = await call('GET', '/cluster/resources?type=vm');
  const now = JSON.stringify(guests.sort((a, b) => a.vmid - b.vmid), ['vmid', 'name', 'tags']);
  if (now !== listed) rows.replaceChildren(...guests.map(rowOf));
  listed = now;
  /** @type {{t: string}[]} */
  const lines = task ? await call('GET', `${task}/log`) : [];
  const text = lines.map(line => line.t).join('\n');
  if (text !== log.textContent) log.textContent = text;
}

try {
  const login = await call('POST', '/access/ticket', new URLSearchParams({ username: 'alice@pve', password: 'demo-password' }));
  document.cookie = `PVEAuthCookie=${encodeURIComponent(login.ticket)}; SameSite=Strict`;
  csrf = login.CSRFPreventionToken;
  for (;;) {
    await refresh();
    await new Promise(resolve => { setTimeout(resolve, 1000); });
  }
} catch (error) {
  problem.textContent = `${error}. If the demo is still running, reload this page.`;
}
