// One statement with all its entries, to confirm, dispute and print.
import { Failure, get, rowsOf } from '../api.js';
import { money, t, time, units } from '../format.js';
import { live, useLoad } from '../live.js';
import { Action, TextInput } from '../parts/action.js';
import { Badge, Card, Loaded, Page, PrintButton, Table } from '../parts/basics.js';
import { to, toRecord } from '../routes.js';
import { html, useRef } from '../ui.js';
import { isAgreed, mustConfirm, netText, partnerIn, StatementState } from './statements.js';

const mostEntries = 2500; // in each direction

/** `known` is the last result. Its entries are used again if the statement is the same. */
async function load([period, currency, a, b], known) {
  const read = () => get('/v1/tables/settlement.statements/rows', { period, currency, a, b });
  const [page, periods] = await Promise.all([read(), rowsOf('settlement.periods', { period })]);
  if (page.rows.length === 0) throw new Failure({ code: 'not_found' });
  const statement = page.rows[0].row;
  const isSame = (other) => JSON.stringify(other) === JSON.stringify(statement);
  const closed = periods[0].state === 'closed';
  if (isSame(known?.statement) && known.closed === closed) return known;
  const owed = (payer, payee) => rowsOf('settlement.entries', { period, currency, payer, payee }, mostEntries + 1);
  const sides = await Promise.all([owed(a, b), owed(b, a)]);
  // An index cannot be read as of a block, so the statement is read again to detect a change.
  const moved = !isSame((await read()).rows[0].row);
  const warning = sides.some((x) => x.length > mostEntries) ? 'statement.too_long' : moved ? 'statement.moving'
    : sides.flat().length < statement.entries && 'statement.incomplete';
  const disputedFirst = (x, y) => (y.state === 'disputed') - (x.state === 'disputed');
  const entries = sides.flat().filter((x) => x.kind !== 'payment').sort(disputedFirst);
  return { statement, closed, warning, height: page.height, entries };
}

const Reason = ({ set }) => html`
  <${TextInput} label=${t('entry.reason')} param=${['settlement', 'dispute', 'reason']} required onText=${(text) => set('reason', text)} />`;

function entryActions(entry) {
  const { payer, number, currency, state } = entry;
  const action = (name, Form) => html`
    <${Action} label=${t(`entry.${name}`)} call="settlement.${name}" Form=${Form}
      about=${t(`entry.${name}.about`, { payer, number, amount: money(units(entry.amount), currency) })}
      args=${(values) => (Form && !values.reason ? null : { payer, number, currency, ...values })} />`;
  if (state === 'settled') return action('dispute', Reason);
  const { home } = live.session;
  return state === 'disputed' && [entry.disputed_by === home && action('withdraw'), entry.payee === home && action('cancel')];
}

const entryState = (x) => (x.state === 'settled' ? t('entry.settled') : html`
  <${Badge} tone=${x.state === 'disputed' ? 'bad' : 'plain'}>${t(`entry.${x.state}`)}<//>
  ${x.reason && html`<small>${x.disputed_by}: ${x.reason}</small>`}`);

function Content({ title, statement, entries, closed, height, warning, outdated }) {
  const { a, b, currency, revision } = statement;
  const proof = html`
    <span>${t('chain')} <code>${live.session.chain}</code></span>${' '}
    <span>· ${t('statement.as_of', { height, revision })}</span>`;
  const side = (payer, payee, amount, says) => html`
    <div class="card figure">
      <small>${t('statement.side', { payer, payee })}</small>
      <b>${money(units(amount), currency)}</b>
      <${Badge} tone=${{ confirmed: 'good', disputed: 'bad' }[says]}>${payer} · ${t(`says.${says}`)}<//>
    </div>`;
  const columns = [
    [t('entry'), (x) => html`<a href=${toRecord('settlement.entries', [currency, x.payer, x.number])}>${x.payer} #${x.number}</a>`],
    [t('payee'), (x) => x.payee, 'wide'],
    [t('date'), (x) => time(x.time_ms, { dateStyle: 'medium' }), 'wide'],
    [t('entry.reference'), (x) => x.reference ?? x.row, 'wrapped wide'],
    [t('amount'), (x) => money(units(x.amount), currency), 'number'],
    [t('state'), entryState, 'wrapped'],
    ...(partnerIn(statement) && !isAgreed(statement) ? [[t('todo'), entryActions, 'buttons']] : []),
  ];
  return html`
    <div class="figures">
      <div class="card figure">
        <small>${t('statement.balance')}</small><b>${netText(statement)}</b>
        ${outdated ? html`<${Badge} tone="warn">${t('statement.outdated')}<//>` : html`<${StatementState} of=${statement} closed=${closed} />`}
      </div>
      ${side(a, b, statement.a_owes, statement.a_says)}
      ${side(b, a, statement.b_owes, statement.b_says)}
    </div>
    ${warning && html`<p class="notice warn">${t(warning)}</p>`}
    <small class="unprinted">${proof}</small>
    <${Card}><${Table} columns=${columns} rows=${entries} printed=${html`<b>${title}</b><br />${proof}`} /><//>`;
}

export function Statement({ parts }) {
  const [period, currency, a, b] = parts;
  const last = useRef();
  const loaded = useLoad(async () => (last.current = await load(parts, last.current)), (data) => data.entries.map((x) => `${x.payer} ${x.number}`));
  const { statement, closed } = loaded.data ?? {};
  const title = t('statement.title', { period, a, b, currency });
  const actions = statement && html`
    <${PrintButton} />
    ${closed && mustConfirm(statement) && html`
      <${Action} primary label=${t('statement.confirm')} call="settlement.confirm"
        about=${t('statement.confirm.about', { ...statement, net: netText(statement) })}
        args=${() => ({ period, currency, with: partnerIn(statement), revision: statement.revision })} />`}`;
  return html`
    <${Page} title=${title} back=${[to(['statements'], { period }), t('statements')]} actions=${actions}>
      <${Loaded} from=${loaded}>${(data) => html`<${Content} title=${title} outdated=${loaded.waiting} ...${data} />`}<//>
    <//>`;
}
