// What this account should confirm, and which partner is late.
import { get } from '../api.js';
import { duration, isUnreadable, number, t, time } from '../format.js';
import { live, now, useLoad } from '../live.js';
import { Action } from '../parts/action.js';
import { Badge, Card, Empty, Loaded, Page, Pager, Table, Value, Withheld } from '../parts/basics.js';
import { AccountName, PartyName } from '../parts/party.js';
import { isolated, keyText, loadTables, Name, titleOf } from '../parts/values.js';
import { to, toRecord } from '../routes.js';
import { html } from '../ui.js';

const inboxPage = 100;
const mostInboxRequests = 10;

export const atLeast = (n, complete) => number(n) + (complete ? '' : '+');
export const recipientOf = (x) => (x.account ? `${x.account}@${x.party}` : x.party);

export const isOpenDelivery = ({ state }) => state !== 'handed_over' && state !== 'superseded';

export function DeliveryState({ of: { state, deadline_ms: deadline, late } }) {
  if (isOpenDelivery({ state }) && Number(deadline) < now())
    return html`<${Badge} tone="warn">${t('late.by', { time: duration(now() - deadline) })}<//>`;
  return html`<${Badge} tone=${state === 'handed_over' ? 'good' : 'plain'}>${t(late ? 'late.taken' : `delivery.${state}`)}<//>`;
}

/** Returns {rows, next}; `next` is missing at the end. A request skips at most 1,000 deliveries of colleagues. */
export async function loadInbox(after) {
  const rows = [];
  for (let i = 0; i < mostInboxRequests && rows.length < inboxPage; ++i) {
    const page = await get('/v1/deliveries', { after, limit: inboxPage - rows.length });
    if (page.next === Number(after)) return { rows };
    rows.push(...page.deliveries);
    after = page.next;
  }
  return { rows, next: after };
}

async function load(party, after) {
  const withInbox = !party || party === live.session.home;
  const [lateness, tableOf, inbox] = await Promise.all([get('/v1/lateness', { party }), loadTables(), withInbox && loadInbox(after)]);
  const withKey = (x) => {
    const length = tableOf(x.table).key.length;
    const key = length > 1 ? x.row.split(',') : [x.row];
    // If a part of the key contains a comma, only the search can find the row.
    return { ...x, key, href: key.length === length ? undefined : to(['find'], { q: key[0] }) };
  };
  const declared = (x) => ({ ...x, declared: tableOf(x.table) });
  return {
    partners: lateness.parties.filter((x) => party || x.open || x.taken_late).sort((a, b) => b.late - a.late),
    late: lateness.deliveries.map((x) => (x.row === undefined ? x : withKey(x))).map(declared),
    inbox: inbox && { ...inbox, rows: inbox.rows.map(declared) },
  };
}

const recordOf = (x) => html`
  ${
    x.key
      ? html`<a href=${x.href ?? toRecord(x.table, x.key)}><${Value} of=${keyText(x.declared, x.key)} /></a>`
      : html`<${Withheld} icon="hidden">${t('value.hidden')}<//>`
  }
  <small><${Name}>${titleOf(x.declared)}<//></small>`;

const sharedColumns = () => [
  [t('record'), recordOf],
  [t('delivery.sender'), (x) => html`<${AccountName} name=${x.author} />`, 'wide'],
  [t('deadline'), (x) => (x.deadline_ms ? time(x.deadline_ms) : t('deadline.none')), 'wide'],
  [t('state'), (x) => html`<${DeliveryState} of=${x} />`],
];

const confirmation = (x) => html`
  <${Action} label=${t('delivery.confirm')}
    about=${t('delivery.confirm.about', { key: isolated(keyText(x.declared, x.key)), table: isolated(titleOf(x.declared)) })}
    call="distribution.hand_over" args=${() => ({ first: x.number, last: x.number })} />`;

/** A delivery that is confirmed never comes again, so the account must be able to read all that is meant for it. */
function confirmationOrCause(x) {
  const undecrypted = Object.values(x.row ?? {}).find(
    (value) => isUnreadable(value) && !['not_a_reader', 'masked'].includes(value.encrypted),
  );
  return undecrypted ? html`<${Value} of=${undecrypted} />` : confirmation(x);
}

const Inbox = ({ rows, next }) => html`
  <${Card} title=${t('inbox')}>
    ${
      rows.length
        ? html`<${Table} rows=${rows} columns=${[...sharedColumns(), [t('todo'), confirmationOrCause, 'buttons']]} />`
        : html`<${Empty} icon=${next ? 'plain' : 'good'}>${t(next ? 'page.empty' : 'inbox.none')}<//>`
    }
    <${Pager} name="after" next=${next} />
  <//>`;

const Partners = ({ rows }) => html`
  <${Card} title=${t('late.partners')}>
    <${Table} rows=${rows} columns=${[
      [t('delivery.recipient'), (x) => html`<a href=${to(['deliveries'], { party: x.party })}><${PartyName} name=${x.party} /></a>`],
      [t('late.open'), (x) => atLeast(x.open, x.complete), 'number'],
      [t('late.now'), (x) => (x.late ? html`<${Badge} tone="warn">${atLeast(x.late, x.complete)}<//>` : atLeast(0, x.complete)), 'number'],
      [t('late.taken'), (x) => atLeast(x.taken_late, x.taken_late_complete), 'number'],
    ]} />
  <//>`;

const Late = ({ rows, partners }) => html`
  <${Card} title=${t('late')}>
    ${
      rows.length
        ? html`<${Table} rows=${rows} columns=${[[t('delivery.recipient'), recipientOf], ...sharedColumns()]} />`
        : html`<${Empty}>${t(partners.every((x) => x.complete) ? 'late.none' : 'late.incomplete')}<//>`
    }
    ${partners.reduce((sum, x) => sum + x.late, 0) > rows.length && html`<footer class="muted">${t('only_first', { n: rows.length })}</footer>`}
  <//>`;

export function Deliveries({ query: { party, after } }) {
  const loaded = useLoad(
    () => load(party, after),
    ({ inbox, late }) => [...(inbox.rows ?? []), ...late].map((x) => `${x.party} ${x.number}`),
  );
  return html`
    <${Page} title=${party ? t('deliveries.to', { party }) : t('deliveries')} about=${t('deliveries.about')}
      back=${party && ['#/deliveries', t('deliveries')]}>
      <${Loaded} from=${loaded}>${({ inbox, partners, late }) => html`
        ${inbox && html`<${Inbox} ...${inbox} />`}
        ${partners.length > 0 && html`<${Partners} rows=${partners} />`}
        <${Late} rows=${late} partners=${partners} />`}
      <//>
    <//>`;
}
