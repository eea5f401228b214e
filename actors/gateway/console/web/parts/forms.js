// Forms that are made from a contract: add a row, and call an action.
import { get, tablePath } from '../api.js';
import { t } from '../format.js';
import { useLoad } from '../live.js';
import { html } from '../ui.js';
import { Action } from './action.js';
import { Field, needsInput, refusedField, valueFrom } from './fields.js';
import { fieldOf, Name, titleOf } from './values.js';

const pauseMs = 30000; // contracts and rights rarely change

/** The properties of an Action that asks for all fields of `owner`. `wrap` makes the arguments from their values. */
function formOf(owner, initial, wrap = (given) => given) {
  const names = Object.keys(owner.fields);
  const textIn = (values, name) => fieldOf(values, name) ?? String(fieldOf(initial, name) ?? '');
  const Form = ({ values, set, error, field }) => names.map((name) => html`
    <${Field} owner=${owner} name=${name} value=${textIn(values, name)} onText=${(text) => set(name, text)}
      required=${needsInput(owner.fields[name]) || owner.key?.includes(name)}
      refusal=${name === field && t(error.code === 'conflict' ? 'add.exists' : `code.${error.code}`)} />`);
  const args = (values) => wrap(Object.fromEntries(
    names.map((name) => [name, valueFrom(owner.fields[name], textIn(values, name))]).filter(([, value]) => value !== null)));
  return { Form, args, fieldAt: (error) => (error.code === 'conflict' ? owner.key?.at(-1) : refusedField(names, error)) };
}

/** If a right holds for only one value of a field, such as the own province, the form starts with it. */
function ownValue(right) {
  const [, name, value] = right.only_where?.match(/^(\w+) is (\S+)$/) ?? [];
  return name ? { [name]: value } : {};
}

/** With `row`, offers the actions whose parameters include its key. */
export function Forms({ table, row }) {
  const [contractName, tableName] = table.table.split('.');
  const { data, error } = useLoad(
    () => Promise.all([get(`/v1/contracts/${contractName}`), get(`${tablePath(table.table)}/access`)]), undefined, pauseMs);
  if (!data) return !error && html`<span aria-busy="true" />`;
  const [{ builtin, signed, actions }, { rights }] = data;
  if (builtin) return null;
  const given = (name) => rights.find((x) => x.right === name && x.given);
  const key = row && Object.fromEntries(table.key.map((name) => [name, row[name]]));
  const offered = actions.filter((x) => given(`call ${x.action}`) && (!row || table.key.every((name) => Object.hasOwn(x.params, name))));
  // Without the right to read, `expect` is refused, and a store could overwrite a row unnoticed.
  const mayAdd = !row && given('store') && given('read');
  return html`
    ${offered.length > 0 && html`
      <details class="dropdown">
        <summary class="button">${t('call')}</summary>
        <div class="card" translate=${false} onClick=${(event) => event.currentTarget.parentNode.removeAttribute('open')}>
          ${offered.map((x) => html`
            <${Action} label=${titleOf(x)} about=${x.doc ? html`<${Name}>${x.doc}<//>` : t('call.about')} call="${contractName}.${x.action}"
              signed=${signed} ...${formOf({ ...x, fields: x.params }, key ?? ownValue(given(`call ${x.action}`)))} />`)}
        </div>
      </details>`}
    ${mayAdd && html`
      <${Action} primary label=${t('add')} about=${t('add.about')} call="${contractName}.store" signed=${signed}
        ...${formOf(table, ownValue(given('store')), (fields) => ({ table: tableName, row: fields, expect: 'absent' }))} />`}`;
}
