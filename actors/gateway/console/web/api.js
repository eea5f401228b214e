// Requests to the node. Values of rows stay strings, so that nothing is rounded.

/** `code` and `detail` are those of the node's error; the code is "offline" without a response. */
export class Failure extends Error {
  constructor({ code, detail = '', status = 0 }) {
    super(detail);
    Object.assign(this, { code, detail, status });
  }
}

/** From the header Tallymesh-Stale of the last rows that were read: for how long no quorum has confirmed them. */
export let staleMs = 0;
addEventListener('hashchange', () => (staleMs = 0));

/** Returns a successful Response, or throws a Failure. Status 401 also raises the event "sessionend". */
export async function send(path, { timeoutMs = 20000, ...options } = {}) {
  const response = await fetch(path, { signal: AbortSignal.timeout(timeoutMs), ...options }).catch(() => {
    throw new Failure({ code: 'offline' });
  });
  if (path.startsWith('/v1/tables')) staleMs = 1000 * response.headers.get('Tallymesh-Stale');
  if (response.ok) return response;
  if (response.status === 401) dispatchEvent(new Event('sessionend'));
  throw new Failure({ code: 'offline', ...(await response.json().catch(() => ({}))), status: response.status });
}

/** For a change that has no body. */
export const sendWithProof = (method, path) => send(path, { method, headers: { 'Tallymesh-Proof': localStorage.getItem('proof') } });

/** Leaves out undefined values. */
export function withQuery(path, query = {}) {
  const text = String(new URLSearchParams(Object.entries(query).filter(([, value]) => value !== undefined)));
  return text ? `${path}?${text}` : path;
}

export const get = async (path, query, options) => (await send(withQuery(path, query), options)).json();
export const tablePath = (table) => `/v1/tables/${encodeURIComponent(table)}`;

export function rowPath(table, key) {
  // Browsers remove these from a path, which could then name another row.
  if (/^\.\.?$/.test(key)) throw new Failure({ code: 'dot_key' });
  return `${tablePath(table)}/rows/${key.map(encodeURIComponent).join(',')}`;
}

/** {key, row} of a described table. It also reads the keys that no path can have. */
export async function readRow(table, key, query, options) {
  if (!/^\.{0,2}$/.test(key)) return get(rowPath(table.table, key), query, options);
  const { rows } = await get(`${tablePath(table.table)}/rows`, { [`${table.key[0]}.eq`]: key[0], ...query }, options);
  return rows[0] ?? Promise.reject(new Failure({ code: 'not_found' }));
}

/** With these headers, the node sends encrypted values in clear, and records that. */
export const revealing = () => ({ 'Tallymesh-Reveal': 'true', 'Tallymesh-Proof': localStorage.getItem('proof') });

const maxRows = 100000;

/** The first `most` rows that the query selects. Without `most`, all of them or a Failure. */
export async function rowsOf(table, query = {}, most = Infinity) {
  const rows = [];
  let after;
  do {
    const page = await get(`${tablePath(table)}/rows`, { ...query, limit: Math.min(most - rows.length, 1000), after });
    rows.push(...page.rows.map((each) => each.row));
    if (rows.length > maxRows) throw new Failure({ code: 'too_many_rows', detail: table });
    after = page.next;
  } while (after && rows.length < most);
  return rows;
}

/** The description of a table, and its `columns`: the names of its fields, in their declared order. */
export async function describeTable(name) {
  const table = (await get('/v1/tables')).find((each) => each.table === name);
  if (!table) throw new Failure({ code: 'unknown_table' });
  return { ...table, columns: Object.keys(table.fields) };
}

export const newOperationId = () => Array.from(crypto.getRandomValues(new Uint8Array(16)), (x) => x.toString(16).padStart(2, '0')).join('');

/** Returns the receipt of a successful operation. A Failure has the code "pending" if it is not final in time. */
export async function perform(operation) {
  const response = await send('/v1/operations?wait=finalized&timeout_ms=15000', {
    method: 'POST',
    headers: { 'Content-Type': 'application/json', 'Tallymesh-Proof': localStorage.getItem('proof') },
    body: JSON.stringify(operation),
  });
  const receipt = await response.json();
  if (receipt.status !== 'finalized') throw new Failure({ code: 'pending' });
  if (!receipt.ok) throw new Failure({ code: receipt.result, detail: receipt.detail, status: 200 });
  return receipt;
}

/** Saves a file that the page has made. */
export function download(parts, name, type) {
  const href = URL.createObjectURL(new Blob(parts, { type }));
  Object.assign(document.createElement('a'), { href, download: name }).click();
  URL.revokeObjectURL(href);
}
