// The values of an entry of `tally sync`: before, ours, and those of the chain, which the viewer reads with his own rights.
import { get, rowPath } from '../api.js';
import { isUnreadable, t, time } from '../format.js';
import { toRecord } from '../routes.js';
import { html } from '../ui.js';
import { Badge, Table } from './basics.js';
import { AccountName } from './party.js';
import { fieldOf, FieldValue, inOrder, keyText, Label, Name, titleOf } from './values.js';

/** The key of the row whose values the entry expects; nothing if the viewer does not get it. */
function keyOf(table, { row, before }) {
  const key = table.key.map((name) => fieldOf(before ?? row, name));
  return key.length > 0 && key.every((part) => part !== undefined) ? key.map(String) : undefined;
}

/** The newest changes of the row of a conflict; nothing if they cannot be read. */
export async function loadTheirs(table, entry) {
  const key = entry.status === 'conflict' && keyOf(table, entry);
  if (!key || /^\.{0,2}$/.test(key)) return undefined; // no path can have such a key
  const hasNone = (failure) => ([403, 404].includes(failure.status) ? {} : Promise.reject(failure));
  const { changes } = await get(`${rowPath(table.table, key)}/history`, { limit: 20, follow: false }).catch(hasNone);
  return changes?.length ? changes : undefined;
}

const isLeftOut = (value) => JSON.stringify(value) === '{}';
const isComparable = (value) => !isUnreadable(value) && !isLeftOut(value);
const isSame = (a, b) => JSON.stringify(a ?? null) === JSON.stringify(b ?? null);

/** Whether the chain visibly lacks what the entry expects, so that sending it again must fail. */
export function stillConflicts({ before, theirs }) {
  if (!theirs) return false;
  const { after } = theirs[0];
  if (!before || !after) return Boolean(before || after);
  return Object.entries(before).some(
    ([name, old]) => [old, fieldOf(after, name)].every(isComparable) && !isSame(old, fieldOf(after, name)),
  );
}

const Author = ({ name, ms }) => html`<${AccountName} name=${name} /> · ${time(ms)}`;

export function RecordName({ table, entry }) {
  const key = keyOf(table, entry);
  const text = key && html`<${Name}>${keyText(table, key)}<//>`;
  return html`<b><${Name}>${titleOf(table)}<//>${key && ' · '}${entry.theirs ? html`<a href=${toRecord(table.table, key)}>${text}</a>` : text}</b>`;
}

export function Values({ table, entry: { row, before, theirs, action, time_ms: ownMs }, account }) {
  const last = theirs?.[0];
  const isDelete = action === 'delete';
  const sides = (name) => [before, row, last?.after].map((each) => fieldOf(each, name));
  const matters = (name) => {
    const [old, ours, other] = sides(name);
    if (table.key.includes(name)) return old !== undefined && old !== ours;
    if (!last?.after) return isUnreadable(ours ?? old) || !isSame(ours, old);
    if (![old, ours, other].every(isComparable)) return true;
    return isDelete ? !isSame(old, other) : !isSame(ours === undefined ? old : ours, other) || (old !== undefined && !isSame(old, other));
  };
  const names = inOrder(table, Object.keys({ ...before, ...row })).filter(matters);
  const cell = (values, name) =>
    isLeftOut(fieldOf(values, name))
      ? html`<i class="muted">${t('sync.left_out')}</i>`
      : html`<${FieldValue} table=${table} name=${name} row=${values} />`;
  const ownCell = (values) => (name) => (fieldOf(values, name) === undefined ? '–' : cell(values, name));
  const clashes = (name) => {
    const [old, ours, other] = sides(name);
    const expected = old === undefined ? ours : old;
    return last?.after && !table.key.includes(name) && [expected, other].every(isComparable) && !isSame(expected, other);
  };
  const theirCell = (name) => {
    // An earlier change can have set this field.
    const change = isComparable(fieldOf(last.after, name)) && theirs.find((x) => !isSame(fieldOf(x.before, name), fieldOf(x.after, name)));
    return html`${cell(last.after, name)}${clashes(name) && change && change !== last && html`<small><${Author} name=${change.author} ms=${change.time_ms} /></small>`}`;
  };
  const deleted = () => html`<i>${t('sync.deleted')}</i>`;
  return html`
    <ul class="differences">
      ${ownMs && html`<li><span class="muted">${t(isDelete ? 'sync.ours.deleted' : 'sync.ours.changed')}</span> <${Author} name=${account} ms=${ownMs} /></li>`}
      ${last && html`<li><span class="muted">${t(last.after ? 'sync.theirs.changed' : 'sync.theirs.deleted')}</span> <${Author} name=${last.author} ms=${last.time_ms} /></li>`}
    </ul>
    ${
      names.length > 0 &&
      html`<div class="versions"><${Table} rows=${names} columns=${[
        [
          t('sync.field'),
          (name) =>
            html`<${Label} owner=${table} name=${name} /> ${clashes(name) && html`<${Badge} tone="warn">${t('sync.conflict')}<//>`}`,
        ],
        ...(before ? [[t('sync.before'), ownCell(before)]] : []),
        [t('sync.ours'), isDelete ? deleted : ownCell(row)],
        ...(last ? [[t('sync.theirs'), last.after ? theirCell : deleted]] : []),
      ]} /></div>`
    }
    ${last?.after && names.some((name) => sides(name).some(isUnreadable)) && html`<p class="muted">${t('sync.masked')}</p>`}
    ${last && Object.keys(table.hidden ?? {}).length > 0 && html`<p class="muted">${t('sync.hidden')}</p>`}`;
}
