// Addresses of screens. All state that is worth a bookmark is in the fragment of the URL.
import { withQuery } from './api.js';

/** to(['record', 'orders.orders', 'A-17'], {before: cursor}) */
export const to = (parts, query) => withQuery(`#/${parts.map(encodeURIComponent).join('/')}`, query);
export const toRecord = (table, key) => to(['record', table, ...key]);
export const toOperation = (id, author, height) => to(['operation', id], { author, height });
export const toStatement = (x) => to(['statement', x.period, x.currency, x.a, x.b]);

/** Returns {name, parts, query}; the name is null if the address cannot be decoded. */
export function currentRoute() {
  const [path, search] = location.hash.slice(2).split('?');
  const query = Object.fromEntries(new URLSearchParams(search));
  try {
    const [name, ...parts] = path.split('/').map(decodeURIComponent);
    return { name: name || 'overview', parts, query };
  } catch {
    return { name: null, parts: [], query };
  }
}
