// Forms that are made from a contract: add a row, and call an action.
import { get, tablePath } from '../api.js';
import { t } from '../format.js';
import { isReadOnly, useLoad } from '../live.js';
import { html } from '../ui.js';
import { Action } from './action.js';
import { faultOf, needsInput, refusedField } from './fields.js';
import { newDraft, Parameter, valueOf } from './nested.js';
import { fieldOf, Name, titleOf } from './values.js';

const pauseMs = 30000; // contracts and rights rarely change

/**
 * The values of a field that `rights` leave to the account, or undefined for all. A right with `only_values` needs one of its
 * fields to have one of them, so it limits a field only if all its other fields have foreign values.
 */
function ownValues(owner, rights, name, textOf) {
  const isForeign = ([other, own]) => other === name || (textOf(other) && !own.includes(textOf(other)));
  const lists = rights
    .map((x) => x.only_values)
    .filter((x) => fieldOf(x, name) && Object.entries(x).every(isForeign))
    .map((x) => x[name]);
  return lists[0]?.filter((text) => lists.every((own) => own.includes(text)) && !faultOf(owner.fields[name], text));
}

/** False if `rights` allow no values, or not those in `known`. */
function isPossible(owner, rights, known = {}) {
  const textOf = (name) => String(fieldOf(known, name) ?? '');
  return Object.keys(owner.fields).every(
    (name) => ownValues(owner, rights, name, textOf)?.some((own) => !textOf(name) || own === textOf(name)) ?? true,
  );
}

/** The properties of an Action that asks for all fields of `owner`. `wrap` makes the arguments from their values. */
function formOf(owner, rights, known, wrap = (given) => given) {
  const names = Object.keys(owner.fields);
  const first = Object.fromEntries(
    names.map((name) => {
      const own = ownValues(owner, rights, name, () => '');
      return [name, fieldOf(known, name)?.toString() ?? (own?.length === 1 ? own[0] : newDraft(owner.fields[name]))];
    }),
  );
  const draftIn = (values, name) => fieldOf(values, name) ?? first[name];
  const Form = ({ values, set, error, field }) =>
    names.map((name) => {
      const only = ownValues(owner, rights, name, (other) => draftIn(values, other));
      return html`
      <${Parameter} owner=${owner} name=${name} draft=${draftIn(values, name)} change=${(draft) => set(name, draft)} only=${only}
        required=${Boolean(only) || needsInput(owner.fields[name]) || owner.key?.includes(name)}
        refusal=${name === field && t(error.code === 'conflict' ? 'add.exists' : `code.${error.code}`)} />`;
    });
  // A field that is left out would get its default, although the user has cleared it.
  const isSent = ([name, value]) => value !== null || fieldOf(owner.defaults, name) !== undefined;
  const args = (values) =>
    wrap(Object.fromEntries(names.map((name) => [name, valueOf(owner.fields[name], draftIn(values, name))]).filter(isSent)));
  return { Form, args, fieldAt: (error) => (error.code === 'conflict' ? owner.key?.at(-1) : refusedField(names, error)) };
}

/** With `row`, offers the actions whose parameters include its key. */
export function Forms({ table, row }) {
  const [contractName, tableName] = table.table.split('.');
  const { data, error } = useLoad(
    () => Promise.all([get(`/v1/contracts/${contractName}`), get(`${tablePath(table.table)}/access`)]),
    undefined,
    pauseMs,
  );
  if (!data) return !error && html`<span aria-busy="true" />`;
  const [{ builtin, signed, actions }, { rights }] = data;
  if (builtin || isReadOnly()) return null;
  const given = (name) => rights.find((x) => x.right === name && x.given);
  const key = row && Object.fromEntries(table.key.map((name) => [name, row[name]]));
  const offered = actions
    .map((x) => ({ ...x, fields: x.params, right: given(`call ${x.action}`) }))
    .filter((x) => x.right && (!row || table.key.every((name) => Object.hasOwn(x.params, name))) && isPossible(x, [x.right], key));
  // Without the right to read, `expect` is refused, and a store could overwrite a row unnoticed.
  const toAdd = [given('store'), given('read')];
  const mayAdd = !row && toAdd.every(Boolean) && isPossible(table, toAdd);
  return html`
    ${
      offered.length > 0 &&
      html`
      <details class="dropdown">
        <summary class="button">${t('call')}</summary>
        <div class="card" translate=${false} onClick=${(event) => event.currentTarget.parentNode.removeAttribute('open')}>
          ${offered.map(
            (x) => html`
            <${Action} label=${titleOf(x)} about=${x.doc ? html`<${Name}>${x.doc}<//>` : t('call.about')} call="${contractName}.${x.action}"
              signed=${signed} ...${formOf(x, [x.right], key)} />`,
          )}
        </div>
      </details>`
    }
    ${
      mayAdd &&
      html`
      <${Action} primary label=${t('add')} about=${t('add.about')} call="${contractName}.store" signed=${signed}
        ...${formOf(table, toAdd, table.defaults, (fields) => ({ table: tableName, row: fields, expect: 'absent' }))} />`
    }`;
}
