// Lists, removes and keeps the demo's guests with the same calls as Proxmox VE's page.

/** @typedef {{vmid: number, name?: string, node: string, type: string, tags?: string}} Guest */

const [rows, problem, log] = document.querySelectorAll('tbody, [role=alert], [role=log]');
let csrf = '';
let listed = ''; // unchanged rows aren't drawn again, so that their buttons keep the focus
let task = ''; // the path of the last click's task
let outage = ''; // the error of the last poll, which the next answer clears
let step = 'first'; // the id of the advice that is shown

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
  if (!answer.success) throw new Error(answer.message);
  return answer.data;
}

/**
 * Sends a click's call, and shows its task or its refusal.
 * @param {Guest} guest
 * @param {string} method
 * @param {string} path below the guest's own
 */
function act({ node, type, vmid }, method, path) {
  task = problem.textContent = log.textContent = '';
  call(method, `/nodes/${node}/${type}/${vmid}${path}`).then(
    upid => { task = upid ? `/nodes/${node}/tasks/${encodeURIComponent(upid)}` : ''; },
    error => show(problem, error.message));
}

/**
 * Shows a text whose addresses can be clicked.
 * @param {Element} place
 * @param {string} text
 */
function show(place, text) {
  if (text === place.textContent) return;

  const parts = text.split(/(https?:\/\/\S*[\w/])/); // every second part is an address
  const linkTo = (/** @type {string} */ href) => Object.assign(document.createElement('a'), { href, textContent: href, target: '_blank' });
  place.replaceChildren(...parts.map((part, i) => i % 2 === 1 ? linkTo(part) : part));
}

/** @param {Guest} guest */
const isInBin = guest => guest.tags?.includes('recycle-bin');

const actions = [
  ['Remove', 'DELETE', '?purge=0&destroy-unreferenced-disks=0'],
  ['Start', 'POST', '/status/start'],
  ['Stop', 'POST', '/status/stop'],
];

/** @param {Guest} guest */
function rowOf(guest) {
  const row = document.createElement('tr');
  for (const text of [guest.vmid, guest.name, guest.tags]) row.insertCell().append(String(text ?? ''));
  const options = row.insertCell();
  if (isInBin(guest)) {
    const box = Object.assign(document.createElement('input'), { type: 'checkbox', checked: true, ariaLabel: `Protection of ${guest.name}` });
    box.onchange = () => act(guest, 'PUT', `/config?protection=${Number(box.checked)}`);
    options.appendChild(document.createElement('label')).append(box, ' Protection');
  }
  const buttons = row.insertCell();
  for (const [label, method, path] of actions) {
    const button = buttons.appendChild(document.createElement('button'));
    button.textContent = label;
    button.ariaLabel = `${label} ${guest.name ?? guest.vmid}`;
    button.onclick = () => act(guest, method, path);
  }
  return row;
}

/** @param {Guest[]} guests */
function showNextStep(guests) {
  const wiki = guests.find(guest => guest.name === 'wiki');
  if (!wiki) step = 'gone';
  else if (isInBin(wiki)) step = 'waiting';
  else if (step === 'waiting') step = 'kept';
  else if (step === 'gone') step = 'first'; // the cluster's list was late
  for (const advice of document.querySelectorAll('#first, #waiting, #kept, #gone')) advice.toggleAttribute('hidden', advice.id !== step);
}

async function refresh() {
  /** @type {Guest[]} */
  const guests = await call('GET', '/cluster/resources?type=vm');
  const now = JSON.stringify(guests.sort((a, b) => a.vmid - b.vmid), ['vmid', 'name', 'tags']);
  if (now !== listed) rows.replaceChildren(...guests.map(rowOf));
  listed = now;
  showNextStep(guests);
  /** @type {{t: string}[]} */
  const lines = task ? await call('GET', `${task}/log`) : [];
  show(log, lines.map(line => line.t).join('\n'));
}

async function signIn() {
  const login = await call('POST', '/access/ticket', new URLSearchParams({ username: 'alice@pve', password: 'demo-password' }));
  document.cookie = `PVEAuthCookie=${encodeURIComponent(login.ticket)}; SameSite=Strict`;
  csrf = login.CSRFPreventionToken;
}

for (;;) {
  try {
    if (!csrf || outage) await signIn(); // the ticket may have expired
    await refresh();
    if (outage && problem.textContent === outage) problem.textContent = '';
    outage = '';
  } catch (error) {
    outage = `${error}. This page keeps trying.`;
    show(problem, outage);
  }
  await new Promise(resolve => { setTimeout(resolve, 1000); });
}
