// What the statements of each period come to for each party, in one currency.
// The table `positions` has this only for closed periods, so the statements are added up.
import { rowsOf } from '../../api.js';
import { magnitude, money, t, units } from '../../format.js';
import { live } from '../../live.js';
import { Card, Empty, Pager } from '../../parts/basics.js';
import { ColumnChart } from '../../parts/chart.js';
import { PartyName } from '../../parts/party.js';
import { Name } from '../../parts/values.js';
import { to } from '../../routes.js';
import { quotedText } from '../../sql.js';
import { html } from '../../ui.js';
import { loadPeriods } from '../statements.js';
import { allRows, Pivot, Report } from './report.js';

const periodsOnPage = 12;

/** With `onlyParty`, the other parties have their balance with that one. */
function queryFor(periods, currency, onlyParty) {
  const names = periods.map(({ period }) => quotedText(period));
  return `WITH pairs AS (
      SELECT period, a, b, b_owes - a_owes AS net FROM settlement.statements
      WHERE period IN (${names.join(', ')}) AND currency = ${quotedText(currency)} ${onlyParty ? `AND ${quotedText(onlyParty)} IN (a, b)` : ''})
    SELECT party, ${names.map((name) => `sum(net) FILTER (WHERE period = ${name})`).join(', ')}
    FROM (SELECT period, a AS party, net FROM pairs UNION ALL SELECT period, b, -net FROM pairs) GROUP BY 1 ORDER BY 1`;
}

async function load(hasAll, query, options) {
  const [allPeriods, currencyRows, [book]] = await Promise.all([loadPeriods(), rowsOf('settlement.currencies'), rowsOf('settlement.book')]);
  const first = Math.max(
    allPeriods.findIndex(({ period }) => period === query.until),
    0,
  );
  const periods = allPeriods.slice(first, first + periodsOnPage);
  const currencies = currencyRows.map(({ currency }) => currency);
  const currency = currencies.includes(query.currency) ? query.currency : book?.currency;
  if (!currency || periods.length === 0) return { periods: [] };
  const { rows, height } = await allRows(queryFor(periods, currency, !hasAll && live.session.home), options);
  const parties = rows.map(([party, ...nets]) => ({ party, nets: nets.map((net) => net && units(net)) }));
  return { periods, currencies, currency, parties, height, older: allPeriods[first + periodsOnPage]?.period };
}

function Periods({ hasAll, query, periods, currencies, currency, parties, older }) {
  if (periods.length === 0) return html`<${Card}><${Empty} icon="statements" hint=${t('statements.hint')}>${t('statements.none')}<//><//>`;
  const { home } = live.session;
  // A net of null means that there is no statement, and 0 that the statements cancel out.
  const cellsOf = (nets, party) =>
    nets.map((net, place) => ({
      size: Number(magnitude(net ?? 0n)),
      text: net !== null && money(net, currency),
      href: to(['statements'], { period: periods[place].period, party }),
    }));
  // All balances add up to zero, so the total is that of the parties that are owed.
  const totals = periods.map((_, place) =>
    parties.reduce((sum, { party, nets }) => ((hasAll ? nets[place] > 0n : party === home) ? sum + (nets[place] ?? 0n) : sum), 0n),
  );
  const label = hasAll ? t('business.balances.total') : t('business.balances.own', { party: home });
  const volume = ({ cells }) => cells.reduce((sum, { size }) => sum + size, 0);
  const rows = parties
    .filter(({ party }) => hasAll || party !== home)
    .map(({ party, nets }) => ({ name: party, title: html`<${PartyName} name=${party} />`, cells: cellsOf(nets, party) }))
    .sort((a, b) => volume(b) - volume(a));
  const [names, drawn] = [periods.map(({ period }) => period).reverse(), totals.toReversed()];
  const choice =
    currencies.length > 1 &&
    html`
    <select aria-label=${t('statement.currency')} value=${currency}
      onChange=${(event) => location.assign(to(['business', 'balances'], { ...query, currency: event.target.value }))}>
      ${currencies.map((name) => html`<option value=${name}>${name}</option>`)}
    </select>`;
  return html`
    <${Card} title=${t('business.balances.over_time')} actions=${choice}>
      <${ColumnChart} title=${t('business.balances.over_time')} titles=${names} ticks=${names}
        series=${[{ label, appearance: 'active', sizes: drawn.map((total) => Number(`${total}E-4`)), texts: drawn.map((total) => money(total, currency)) }]} />
    <//>
    <${Card} title=${t(hasAll ? 'business.balances.by_party' : 'business.balances.by_partner')}>
      <${Pivot} isSearchable heading=${t('business.balances.party')} rows=${rows} total=${{ title: label, cells: cellsOf(totals, hasAll ? undefined : home) }}
        columns=${periods.map(({ period, state }) => html`<${Name}>${period}<//>${state === 'open' && html`<small>${t('period.open')}</small>`}`)} />
      <footer class="muted">${t('business.balances.about')}</footer>
      <${Pager} name="until" next=${older} />
    <//>`;
}

export const Balances = ({ table: { all_rows: hasAll }, query }) => html`
  ${!hasAll && html`<p class="notice plain">${t('books.own', { party: live.session.home })}</p>`}
  <${Report} load=${(nowMs, options) => load(hasAll, query, options)}>${(data) => html`<${Periods} hasAll=${hasAll} query=${query} ...${data} />`}<//>`;
