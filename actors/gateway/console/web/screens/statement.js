// One statement with all its entries, to confirm, dispute and print.
import { Failure, get, rowPath, rowsOf } from '../api.js';
import { money, t, time, units, zoned } from '../format.js';
import { live, now, useEvent, useLoad } from '../live.js';
import { Action, TextInput } from '../parts/action.js';
import { MustSign } from '../parts/admin.js';
import { Badge, Card, Facts, Loaded, Page, PrintButton, Problem, Table, Unknown, withCode } from '../parts/basics.js';
import { AccountName, PartyName } from '../parts/party.js';
import { proofFile, useProofDownload, verifyCommand } from '../parts/proof.js';
import { to, toRecord } from '../routes.js';
import { html, useRef } from '../ui.js';
import { isAgreed, mustConfirm, netText, partnerIn, StatementState } from './statements.js';

const mostEntries = 2500; // in each direction
const table = 'settlement.statements';
const keyOf = (x) => [x.period, x.currency, x.a, x.b];

/** The change with which each side has confirmed this revision. A node that has just joined can lack it. */
async function loadConfirmations(statement) {
  if (statement.a_says !== 'confirmed' && statement.b_says !== 'confirmed') return {};
  const { changes } = await get(`${rowPath(table, keyOf(statement))}/history`).catch((failure) =>
    failure.code === 'offline' ? Promise.reject(failure) : { changes: [] },
  );
  const by = (says) =>
    changes.find((x) => x.after?.revision === statement.revision && x.after[says] === 'confirmed' && x.before?.[says] !== 'confirmed');
  return { a: by('a_says'), b: by('b_says') };
}

/** `known` is the last result. Its entries are used again if the statement is the same. */
async function load([period, currency, a, b], known) {
  const read = () => get(`/v1/tables/${table}/rows`, { period, currency, a, b });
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
  const warning = sides.some((x) => x.length > mostEntries)
    ? 'statement.too_long'
    : moved
      ? 'statement.moving'
      : sides.flat().length < statement.entries && 'statement.incomplete';
  const disputedFirst = (x, y) => (y.state === 'disputed') - (x.state === 'disputed');
  const entries = sides
    .flat()
    .filter((x) => x.kind !== 'payment')
    .sort(disputedFirst);
  return { statement, closed, dates: periods[0], confirmations: await loadConfirmations(statement), warning, height: page.height, entries };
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

const entryState = (x) =>
  x.state === 'settled'
    ? t('entry.settled')
    : html`
  <${Badge} tone=${x.state === 'disputed' ? 'bad' : 'plain'}>${t(`entry.${x.state}`)}<//>
  ${x.reason && html`<small>${x.disputed_by}: ${x.reason}</small>`}`;

/** Who has agreed on what, and for paper, how to check that. */
function Particulars({ statement, dates, confirmations }) {
  const day = (ms) => ({ date: time(ms, { dateStyle: 'long' }) });
  const confirmation = (side) => {
    const [says, change] = [statement[`${side}_says`], confirmations[side]];
    return [
      t('statement.confirmation', { party: statement[side] }),
      says !== 'confirmed'
        ? t(`says.${says}`)
        : change
          ? html`<${AccountName} name=${change.author} /> · ${zoned(change.time_ms)}`
          : html`<${Unknown} />`,
    ];
  };
  const file = proofFile(table, keyOf(statement));
  // Browsers do not wait for a new rendering before they print.
  const printedAt = useRef();
  useEvent('beforeprint', () => (printedAt.current.textContent = zoned(now())));
  return html`
    <div class="sheet cards">
      ${!isAgreed(statement) && html`<p class="notice plain printed">${t('statement.draft')}</p>`}
      <${Card}>
        <${Facts} of=${[
          [t('statement.parties'), ['a', 'b'].map((side) => html`<div><${PartyName} name=${statement[side]} /></div>`)],
          [
            t('period'),
            [statement.period, t('statement.opened', day(dates.opened_ms)), dates.closed_ms && t('statement.closed', day(dates.closed_ms))]
              .filter(Boolean)
              .join(' · '),
          ],
          confirmation('a'),
          confirmation('b'),
        ]} />
      <//>
      <div class="printed">
        <${Card} title=${t('proof.verify')}>
          <div class="padded commands">
            <p>${t('statement.verify.console')}</p>
            <p>${withCode(t('statement.verify.proof', { file }))}</p>
            <pre>${verifyCommand(file)}</pre>
            <small>${t('statement.printed')} <${AccountName} name=${live.session.account} /> · <span ref=${printedAt} /></small>
          </div>
        <//>
      </div>
    </div>`;
}

function Content({ title, statement, entries, closed, height, warning, outdated, ...particulars }) {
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
  const awaitsUs = partnerIn(statement) && !isAgreed(statement);
  const columns = [
    [t('entry'), (x) => html`<a href=${toRecord('settlement.entries', [currency, x.payer, x.number])}>${x.payer} #${x.number}</a>`],
    [t('payee'), (x) => x.payee, 'wide'],
    [t('date'), (x) => time(x.time_ms, { dateStyle: 'medium' }), 'wide'],
    [t('entry.reference'), (x) => x.reference ?? x.row, 'wrapped wide'],
    [t('amount'), (x) => money(units(x.amount), currency), 'number'],
    [t('state'), entryState, 'wrapped'],
    ...(awaitsUs && !live.session.must_sign ? [[t('todo'), entryActions, 'buttons']] : []),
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
    <${Particulars} statement=${statement} ...${particulars} />
    ${awaitsUs && live.session.must_sign && html`<div class="unprinted"><${MustSign} /></div>`}
    ${warning && html`<p class="notice warn">${t(warning)}</p>`}
    <small class="unprinted">${proof}</small>
    <${Card}><${Table} columns=${columns} rows=${entries} printed=${html`<b>${title}</b><br />${proof}`} /><//>`;
}

export function Statement({ parts }) {
  const [period, currency, a, b] = parts;
  const last = useRef();
  const loaded = useLoad(
    async () => (last.current = await load(parts, last.current)),
    (data) => data.entries.map((x) => `${x.payer} ${x.number}`),
  );
  const { statement, closed } = loaded.data ?? {};
  const title = t('statement.title', { period, a, b, currency });
  const proof = useProofDownload(table, parts);
  const actions =
    statement &&
    html`
    <button disabled=${proof.busy} onClick=${proof.save}>${t('proof.download')}</button>
    <${PrintButton} />
    ${
      closed &&
      mustConfirm(statement) &&
      html`
      <${Action} primary label=${t('statement.confirm')} call="settlement.confirm"
        about=${t('statement.confirm.about', { ...statement, net: netText(statement) })}
        args=${() => ({ period, currency, with: partnerIn(statement), revision: statement.revision })} />`
    }`;
  return html`
    <${Page} title=${title} back=${[to(['statements'], { period }), t('statements')]} actions=${actions}>
      ${proof.error && html`<${Problem} error=${proof.error} />`}
      <${Loaded} from=${loaded}>${(data) => html`<${Content} title=${title} outdated=${loaded.waiting} ...${data} />`}<//>
    <//>`;
}
