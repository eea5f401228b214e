// One row: its value, history, deliveries and rights.
import { describeTable, get, readRow, rowPath, rowsOf } from '../api.js';
import { isMasked, isUnreadable, t, time, unreadableText } from '../format.js';
import { isAuditor, isGuest, live, useLoad } from '../live.js';
import { Action } from '../parts/action.js';
import { Badge, Card, Empty, Facts, Loaded, Page, Pager, withCode } from '../parts/basics.js';
import { Change, changeId, Diff, EarlierForm, inForms, isRetirement } from '../parts/changes.js';
import { Field, needsInput, refusedField, valueFrom } from '../parts/fields.js';
import { Forms } from '../parts/forms.js';
import { Proof } from '../parts/proof.js';
import { Referrers } from '../parts/referrers.js';
import { RevealButton, useReveal } from '../parts/reveal.js';
import { Timeline } from '../parts/timeline.js';
import { fieldOf, FieldValue, isEncrypted, isolated, joinedKey, keyText, Label, labelOf, titleOf } from '../parts/values.js';
import { to } from '../routes.js';
import { html, useState } from '../ui.js';
import { DeliveryState, recipientOf } from './deliveries.js';
import { loadOrder } from './forget.js';

const firstFields = 16;
// Survives a change of the page, so that versions on different pages can be compared.
let chosen = {};

async function load(name, key, before) {
  const path = rowPath(name, key);
  const [table, history, contracts] = await Promise.all([
    describeTable(name),
    get(`${path}/history`, { before, calls: true }),
    get('/v1/contracts'),
  ]);
  // The newest change can have the values of an earlier version, while a migration has not reached the row.
  const row =
    before || history.changes[0]?.after_form
      ? (await rowsOf(name, Object.fromEntries(table.key.map((field, i) => [`${field}.eq`, key[i]])), 1))[0]
      : history.changes[0]?.after;
  const [access, sent, order] = row
    ? await Promise.all([get(`${path}/access`), get(`${path}/deliveries`), loadOrder(name, history.changes)])
    : [];
  return {
    table,
    history,
    row,
    anonymised: history.changes[0]?.anonymised ?? [],
    rights: access?.rights,
    sent,
    order,
    contract: contracts.find((x) => x.tables.includes(name)),
  };
}

const hasRetired = ({ changes }) => changes.some((x) => isRetirement(x) && !x.erased);
const isHidden = (rights, name) => rights.some((x) => x.right === `see ${name}` && !x.given);
// The rights on one row say exactly which of its fields are hidden.
const forRow = (table, rights) => ({
  ...table,
  hidden: Object.fromEntries(table.columns.map((name) => [name, isHidden(rights, name) && 'all'])),
});
const hasRight = (name) => (rights) => rights?.some((x) => x.right === name && x.given);
const [mayStore, mayErase] = ['store', 'erase'].map(hasRight);

// Contracts do not know who has created a row, so the right of its author does not allow `expect`.
const mayExpect = (rights, name) => rights.every(({ right, by }) => !['read', `see ${name}`].includes(right) || !/\bauthor\)?$/.test(by));

/** Sends the edited fields with their old values, so it overwrites nothing that others have changed meanwhile. */
function Correction({ table, row, rights, contract, anonymised, loadRow }) {
  const clearRow = '.clear'; // among the values of the form; no field has this name
  const oldValue = (values, name) => fieldOf((isMasked(fieldOf(row, name)) && values[clearRow]) || row, name);
  // The input for an unreadable value starts empty, so the value can be replaced, but not cleared.
  const textOf = (value) => (isUnreadable(value) ? '' : String(value ?? ''));
  const editable = table.columns.filter((name) => !table.key.includes(name) && !isHidden(rights, name) && !anonymised.includes(name));
  const Form = ({ values, set, error, field }) =>
    editable.map((name) => {
      const old = oldValue(values, name);
      const text = fieldOf(values, name) ?? textOf(old);
      const shown = html`<${FieldValue} table=${forRow(table, rights)} name=${name} row=${{ [name]: old }} />`;
      // A masked value has no input, because `expect` needs the clear one.
      return isMasked(old)
        ? html`
      <div>
        <p><${Label} owner=${table} name=${name} /> <span class="muted">${t('reveal.edit')}</span></p>
        ${shown} <${RevealButton} load=${loadRow} onClear=${(clear) => set(clearRow, clear)} />
      </div>`
        : html`
      <${Field} owner=${table} name=${name} value=${text} multiline=${textOf(old).includes('\n')} onText=${(typed) => set(name, typed)}
        placeholder=${isUnreadable(old) ? unreadableText(old) : null} required=${!isUnreadable(old) && needsInput(table.fields[name])}
        refusal=${name === field && t(`code.${error.code}`)}>
        ${text !== textOf(old) && html`<small>${t('correct.was')} ${shown}</small>`}
      <//>`;
    });
  const args = (values) => {
    const edited = Object.keys(values).filter((name) => name !== clearRow && values[name] !== textOf(oldValue(values, name)));
    const fields = [
      ...table.key.map((name) => [name, row[name]]),
      ...edited.map((name) => [name, valueFrom(table.fields[name], values[name])]),
    ];
    const old = edited
      .map((name) => [name, oldValue(values, name) ?? null])
      .filter(([name, value]) => !isUnreadable(value) && mayExpect(rights, name));
    const expect = old.length ? { expect: Object.fromEntries(old) } : {};
    return edited.length ? { table: table.table.split('.')[1], row: Object.fromEntries(fields), ...expect } : null;
  };
  return html`
    <${Action} primary label=${t('correct')} about=${t('correct.about')} call="${contract.contract}.store" signed=${contract.signed}
      Form=${Form} args=${args} fieldAt=${(error) => refusedField(editable, error)} />`;
}

function Now({ table, row, rights, anonymised }) {
  const [expanded, setExpanded] = useState(false);
  const names = expanded ? table.columns : table.columns.slice(0, firstFields);
  const shown = forRow(table, rights);
  const valueOf = (name) =>
    anonymised.includes(name) ? html`<${Badge}>${t('change.erased')}<//>` : html`<${FieldValue} table=${shown} name=${name} row=${row} />`;
  return html`
    <${Facts} of=${names.map((name) => [html`<${Label} owner=${table} name=${name} />`, valueOf(name)])} />
    ${
      names.length < table.columns.length &&
      html`
      <footer><button class="quiet" onClick=${() => setExpanded(true)}>${t('diff.all', { n: table.columns.length })}</button></footer>`
    }`;
}

function History({ table, path, before, changes, next }) {
  // Newer changes can be waiting to be shown.
  const [clear, button] = useReveal(changes, async (options) =>
    (await get(`${path}/history`, { before, calls: true }, options)).changes.filter((x) => x.height <= changes[0].height),
  );
  const [versions, setVersions] = useState(chosen.session === live.session && chosen.path === path ? chosen.versions : []);
  // One operation can change a row several times.
  const isSame = (a, b) => changeId(a) === changeId(b) && JSON.stringify(a.after) === JSON.stringify(b.after);
  const isChosen = (change) => versions.some((x) => isSame(x, change));
  const choose = (all) => {
    chosen = { session: live.session, path, versions: all };
    setVersions(all);
  };
  const toggle = (change, place) =>
    choose(isChosen(change) ? versions.filter((x) => !isSame(x, change)) : [...versions.slice(-1), { ...change, place }]);
  const [older, newer] = [...versions]
    .sort((a, b) => a.height - b.height || b.place - a.place)
    .map((version) => clear[changes.findIndex((x) => isSame(x, version))] ?? version);
  return html`
    <${Card} title=${t('history')} actions=${[changes.length > 1 && html`<small>${t('compare.hint')}</small>`, button]}>
      ${changes.map(
        (x, place) => html`
        <${Change} table=${table} of=${clear[place] ?? x} end=${html`
          <input type="checkbox" aria-label=${t('compare.choose', x)} checked=${isChosen(x)} onChange=${() => toggle(x, place)} />`} />`,
      )}
      <${Pager} name="before" next=${next} />
      ${
        newer &&
        html`
        <div class="change comparison" role="status">
          <div class="about">
            <b>${t('compare')}</b><span class="grow muted">${time(older.time_ms)} → ${time(newer.time_ms)}</span>
            <button class="quiet" onClick=${() => choose([])}>${t('close')}</button>
          </div>
          <${Diff} table=${inForms(table, older.after_form, newer.after_form)} before=${older.after} after=${newer.after} />
          <${EarlierForm} of=${older.after_form} />
        </div>`
      }
    <//>`;
}

function Sent({ deliveries, complete }) {
  const newest = new Map(deliveries.map((x) => [recipientOf(x), x]));
  return html`
    <${Card} title=${t('deliveries')}>
      ${
        newest.size
          ? html`<${Facts} of=${Array.from(newest, ([name, x]) => [name, html`<${DeliveryState} of=${x} />`])} />`
          : html`<p class="padded muted">${t('record.not_sent')}</p>`
      }
      ${!complete && html`<footer class="muted">${t('only_first', { n: deliveries.length })}</footer>`}
    <//>`;
}

function Rights({ table, rights, contract }) {
  const badges = (given) =>
    rights
      .filter((x) => x.given === given)
      .map(({ right, line }) => {
        const [kind, subject] = right.split(' ');
        const name =
          subject &&
          isolated(kind === 'see' ? labelOf(table, subject) : titleOf(contract.actions.find((x) => x.action === subject) ?? {}, subject));
        const title = line ? t('right.line', { ...contract, line }) : null;
        return html`<span title=${title}><${Badge} tone=${given ? 'good' : 'plain'}>${withCode(t(`right.${kind}`, { name }))}<//></span>`;
      });
  const line = (label, all) => all.length > 0 && [label, html`<div class="badges">${all}</div>`];
  return html`
    <${Card} title=${t('rights')}>
      <${Facts} of=${[line(t('rights.given'), badges(true)), line(t('rights.denied'), badges(false))]} />
      ${!mayStore(rights) && html`<footer class="muted">${t('correct.denied')}</footer>`}
    <//>`;
}

/** The log names keys only for decryptions. */
function AuditLink({ table, rowKey }) {
  const key = Object.values(table.fields).some(isEncrypted) ? joinedKey(rowKey) : undefined;
  return html`<footer class="unprinted"><a href=${to(['audit', 'log'], { table: table.table, key })}>${t(key ? 'audit.of_record' : 'audit.of_table')}</a></footer>`;
}

export function Record({ parts: [name, ...key], query: { before } }) {
  const loaded = useLoad(
    () => load(name, key, before),
    ({ history }) => history.changes.map(changeId),
  );
  const { newest } = loaded; // only the history waits
  const table = newest?.table ?? { table: name, key: [] };
  const loadRow = async (options) => (await readRow(table, key, {}, options)).row;
  const [row, button] = useReveal(newest?.row, loadRow, newest?.history.changes[0]?.height);
  return html`
    <${Page} title=${keyText(table, key) || t('value.empty')} back=${[to(['table', name]), titleOf(table)]}
      actions=${
        newest?.row &&
        html`${newest.table.personal && mayErase(newest.rights) && html`<a class="button" href=${to(['forget', name, ...key])}>${t('forget')}</a>`}
        <${Forms} ...${newest} />${mayStore(newest.rights) && html`<${Correction} ...${newest} row=${row} loadRow=${loadRow} />`}`
      }>
      <${Loaded} from=${loaded}>${(data) => html`
        ${
          newest.order &&
          html`
          <p class="notice plain"><span>
            ${t(`forget.notice.${newest.order.state}`, { time: time(newest.order.ordered_ms) })} <a href=${to(['forget', name, ...key])}>${t('forget.result')}</a>
          </span></p>`
        }
        ${newest.row && !before && html`<${Timeline} ...${newest} />`}
        <div class="sides">
          <div class="stack">
            <${Card} title=${t('record.now')} actions=${button}>
              ${row ? html`<${Now} ...${newest} row=${row} />` : html`<${Empty}>${t(hasRetired(newest.history) ? 'record.retired' : 'record.deleted')}<//>`}
              ${isAuditor() && !isGuest() && html`<${AuditLink} table=${table} rowKey=${key} />`}
            <//>
            ${newest.row && html`<${Sent} ...${newest.sent} /><${Proof} ...${newest} /><${Rights} ...${newest} />`}
          </div>
          <div class="cards">
            ${newest.row && html`<${Referrers} table=${table} rowKey=${key} />`}
            <${History} table=${table} path=${rowPath(name, key)} before=${before} ...${data.history} />
          </div>
        </div>`}
      <//>
    <//>`;
}
