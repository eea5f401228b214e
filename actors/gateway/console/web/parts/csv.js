// Saves all rows of a selection as a CSV file (RFC 4180).
import { Failure, get, rowPath, send, tablePath, withQuery } from '../api.js';
import { isUnreadable, unreadableText } from '../format.js';
import { isNumeric } from './fields.js';
import { fieldOf } from './values.js';

// Control characters except tabs and line ends, and marks that reorder or hide text.
const unsafe = /(?![\t\n]|\r\n)[\p{Cc}\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ufff9-\ufffb]/gu;

function cell(value, numeric) {
  if (isUnreadable(value)) return cell(`[${unreadableText(value)}]`);
  // Other organisations write these texts, and a spreadsheet would run them as formulas.
  const text = (!numeric && /^\s*[=+\-@＝＋－＠]/.test(value) ? "'" : '') + `${value ?? ''}`.replace(unsafe, '\ufffd');
  return /[",;\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

/** Leaves out the fields that can be hidden: an empty cell would say that there is no value. */
async function visibleColumns(table) {
  const path = tablePath(table.table);
  let { rights } = await get(`${path}/access`);
  const isDenied = (name) => rights.some((x) => x.right === name && !x.given);
  if (isDenied('read')) { // only the account's own rows are listed, so its rights as their author count
    const [own] = (await get(`${path}/rows`, { limit: 1 })).rows;
    if (own) ({ rights } = await get(`${rowPath(table.table, own.key)}/access`));
  }
  return table.columns.filter((name) => !isDenied(`see ${name}`));
}

/** `table` comes from describeTable. If the stream ends early, throws and saves nothing. */
export async function saveCsv(table, conditions) {
  const columns = await visibleColumns(table);
  const response = await send(withQuery(`${tablePath(table.table)}/rows`, conditions), {
    headers: { Accept: 'application/x-ndjson' },
    timeoutMs: 600000,
  });
  const numeric = columns.map((name) => isNumeric(table.fields[name]));
  const toCsv = (line) => {
    const parsed = JSON.parse(line);
    if (!parsed.row) throw new Failure(parsed);
    return `${columns.map((name, i) => cell(fieldOf(parsed.row, name), numeric[i]))}\r\n`;
  };
  const parts = [`\ufeff${columns}\r\n`]; // Excel needs the mark to read UTF-8
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
    const lines = (rest + piece.value).split('\n');
    rest = lines.pop();
    parts.push(new Blob([lines.map(toCsv).join('')]));
  }
  download(parts, `${table.table}.csv`, 'text/csv');
}

export function download(parts, name, type) {
  const href = URL.createObjectURL(new Blob(parts, { type }));
  Object.assign(document.createElement('a'), { href, download: name }).click();
  URL.revokeObjectURL(href);
}
