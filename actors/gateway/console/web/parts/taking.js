// Stores the values that a partner has attached to a discrepancy, and records that in the discrepancy. One transaction does both.
import { get, tablePath } from '../api.js';
import { list, t } from '../format.js';
import { live } from '../live.js';
import { html } from '../ui.js';
import { Action } from './action.js';
import { Diff } from './changes.js';
import { fieldOf, isEncrypted, isolated, keyParts, keyText, labelOf, Name, typeOf } from './values.js';

const pick = (row, names) => Object.fromEntries(names.map((name) => [name, fieldOf(row, name) ?? null]));

/** Attached values are all texts. */
export const typedValues = (table, texts) =>
  Object.fromEntries(
    Object.entries(texts).map(([name, text]) => [
      name,
      typeOf(fieldOf(table.fields, name)).kind === 'bool' && /^(true|false)$/.test(text) ? text === 'true' : text,
    ]),
  );

/** The store that gives a row of the discrepancy the attached values, if it changes something. */
function storeOf(table, { key: text, attached, compared, current }) {
  const parts = keyParts(table, text);
  if (!parts || (compared && !current)) return null;
  const key = typedValues(table, Object.fromEntries(table.key.map((name, i) => [name, parts[i]])));
  const values = typedValues(table, attached);
  const names = Object.keys(values).filter(
    (name) => !table.key.includes(name) && !isEncrypted(table.fields[name]) && values[name] !== (fieldOf(current, name) ?? null),
  );
  const isOnlyKey = !current && Object.keys(table.fields).length === table.key.length;
  if (names.length === 0 && !isOnlyKey) return null;
  const isNeeded = (name) => !typeOf(table.fields[name]).optional && fieldOf(table.defaults, name) === undefined;
  const before = current && pick(current, names);
  return {
    text,
    parts,
    key,
    before,
    after: pick(values, names),
    lacking: current
      ? []
      : Object.keys(table.fields).filter((name) => isNeeded(name) && !table.key.includes(name) && !names.includes(name)),
    hasChanged: JSON.stringify(before) !== JSON.stringify(compared && pick(compared, names)),
  };
}

/** Returns {stores, obstacles}: what the account can take from this page of a discrepancy, and why not more. */
export async function loadTaking({ discrepancy, rows, form }, table) {
  // The party that has asked must not overrule the answer.
  const isOffered = discrepancy.to === live.session.home || discrepancy.answer === 'ours_is_wrong';
  const all =
    isOffered && !form && !['closed', 'withdrawn'].includes(discrepancy.state) ? rows.map((x) => storeOf(table, x)).filter(Boolean) : [];
  if (all.length === 0) return { stores: [], obstacles: [] };
  const [{ rights }, { signed }] = await Promise.all([
    get(`${tablePath(table.table)}/access`),
    get(`/v1/contracts/${table.table.split('.')[0]}`),
  ]);
  if (signed) return { stores: [], obstacles: [{ code: 'code.needs_signature' }] };
  const covers = (right, key) =>
    right?.given && (!right.only_values || Object.entries(right.only_values).some(([name, own]) => own.includes(String(key[name]))));
  // `expect` needs the right to read.
  const allowed = all.filter(({ key }) =>
    ['store', 'read'].every((name) =>
      covers(
        rights.find((x) => x.right === name),
        key,
      ),
    ),
  );
  const stores = allowed.filter((x) => x.lacking.length === 0);
  return {
    stores,
    obstacles: [
      { code: 'taking.denied', n: all.length - allowed.length },
      { code: 'taking.lacking', n: allowed.length - stores.length, fields: [...new Set(allowed.flatMap((x) => x.lacking))] },
    ].filter((x) => x.n > 0),
  };
}

export const Obstacles = ({ table, obstacles }) =>
  obstacles.map(
    ({ code, n, fields = [] }) => html`
  <footer class="muted" translate=${false}>${t(code, { n, names: list(fields.map((name) => isolated(labelOf(table, name)))) })}</footer>`,
  );

export function Take({ discrepancy, table, stores }) {
  const [contract, tableName] = table.table.split('.');
  const isAsked = discrepancy.to === live.session.home;
  // What someone has changed since the comparison is probably newer than the partner's value.
  const isChosen = (values, x) => fieldOf(values, `.${x.text}`) ?? !x.hasChanged;
  const Form = ({ values, set }) =>
    stores.map(
      (x) => html`
    <div>
      <label class="choice">
        <input type="checkbox" checked=${isChosen(values, x)} onChange=${(event) => set(`.${x.text}`, event.target.checked)} />
        <span><b><${Name}>${keyText(table, x.parts)}<//></b> ${!x.before && html`<span class="muted">${t('taking.new')}</span>`}</span>
      </label>
      ${x.hasChanged && html`<small class="fault">${t('taking.changed')}</small>`}
      <${Diff} table=${{ ...table, hidden: {} }} before=${x.before} after=${x.after} />
    </div>`,
    );
  const args = (values) => {
    const steps = stores
      .filter((x) => isChosen(values, x))
      .map((x) => ({
        contract,
        action: 'store',
        arguments: { table: tableName, row: { ...x.after, ...x.key }, expect: x.before ?? 'absent' },
      }));
    return steps.length ? { steps } : null;
  };
  const record = (action, more) => ({ contract: 'reconciliation', action, arguments: { id: discrepancy.id, ...more } });
  const operation = ({ steps }, id) => ({
    steps: [...steps, ...(isAsked ? [record('answer', { answer: 'ours_is_wrong' })] : []), record('link', { operations: id })],
  });
  return html`
    <${Action} primary label=${t('taking', discrepancy)} about=${t(isAsked ? 'taking.about' : 'taking.about.own', discrepancy)}
      call="${contract}.store" Form=${Form} args=${args} operation=${operation} />`;
}
