// The way of a row through the tiers, such as that of an order: a column for each step, and a lane for each tier.
// It knows no contract. The steps are the row's history, and its deliveries belong to the step that made them.
import { get } from '../api.js';
import { duration, hasText, shortList, t, time } from '../format.js';
import { useLoad } from '../live.js';
import { toOperation } from '../routes.js';
import { DeliveryState, isOpenDelivery, recipientOf } from '../screens/deliveries.js';
import { html, useLayoutEffect, useRef } from '../ui.js';
import { Badge, Card, Loaded } from './basics.js';
import { changeTitle, inForms } from './changes.js';
import { AccountName } from './party.js';
import { fieldOf, inOrder, labelOf, Name, textOf, titleOf, typeOf } from './values.js';

const maxSteps = 20;
const maxChoices = 3;
const maxRecipients = 6;
const pauseMs = 30000; // tiers rarely change

const partyOf = ({ author }) => author.split('@')[1];
const tierTitle = (tier) => t(hasText(`tier.${tier}`) ? `tier.${tier}` : 'unknown');
const shortTime = (ms) => time(ms, { month: 'short', day: 'numeric', hour: '2-digit', minute: '2-digit' });
const elapsed = (ms) => (ms < 1000 ? t('timeline.instant') : duration(ms));

/**
 * Returns {steps, isWhole}, the oldest step first. A key can be used again after its row was deleted, so only the changes
 * of the present row count. A delivery names only its block and author. If that author has changed the row in that block,
 * it belongs to the last such change. Otherwise the row was only sent, which is a step of its own.
 */
function wayOf({ changes, next }, deliveries) {
  const own = changes.filter(({ identity }) => identity === changes[0].identity);
  const steps = own
    .filter(({ action, migration }) => action === 'store' && !migration)
    .map((change) => ({ change, author: change.author, height: change.height, timeMs: change.time_ms, deliveries: [] }));
  const firstHeight = steps.at(-1)?.height ?? Infinity;
  for (const delivery of deliveries.filter(({ height }) => height >= firstHeight)) {
    const { author, height, distributed_ms: timeMs } = delivery;
    const step = steps.find((other) => other.height === Number(height) && other.author === author);
    if (step) step.deliveries.push(delivery);
    else steps.unshift({ author, height: Number(height), timeMs: Number(timeMs), deliveries: [delivery] });
  }
  steps.reverse().sort((a, b) => a.height - b.height);
  const timed = steps.map((step, place) => ({ ...step, takenMs: place > 0 ? step.timeMs - steps[place - 1].timeMs : undefined }));
  return { steps: timed.slice(-maxSteps), isWhole: steps.length <= maxSteps && (own.length < changes.length || !next) };
}

/** The node names the action only to those who may read the whole contract. The choices that it has set, such as a state, say as much. */
function Deed({ table, contract, change }) {
  const action = contract?.actions.find(({ action: name }) => change.call === `${contract.contract}.${name}`);
  const form = inForms(table, change.after_form);
  const choices = inOrder(form, Object.keys(change.after ?? {}))
    .map((name) => [name, change.after[name]])
    .filter(
      ([name, value]) => typeOf(fieldOf(form.fields, name)).choices && typeof value === 'string' && value !== fieldOf(change.before, name),
    );
  return html`
    <a href=${toOperation(change.operation, change.author, change.height)}><${Name}>${action ? titleOf(action) : changeTitle(change)}<//></a>
    ${choices.slice(0, maxChoices).map(
      ([name, value]) => html`
      <${Badge}><${Name}>${labelOf(form, name)}<//> · <${Name}>${textOf(form, name, value)}<//><//>`,
    )}`;
}

function Recipients({ deliveries }) {
  const shown = deliveries.toSorted((a, b) => isOpenDelivery(b) - isOpenDelivery(a)).slice(0, maxRecipients);
  return html`
    <div class="sent">
      ${Array.from(
        Map.groupBy(shown, (delivery) => delivery.deadline_ms),
        ([deadlineMs, due]) => html`
        <small>${deadlineMs ? t('timeline.due', { time: shortTime(deadlineMs) }) : t('timeline.sent')}</small>
        ${due.map((delivery) => html`<p><span>${recipientOf(delivery)}</span> <${DeliveryState} of=${delivery} /></p>`)}`,
      )}
      ${deliveries.length > shown.length && html`<small>${t('more', { n: deliveries.length - shown.length })}</small>`}
    </div>`;
}

function Lanes({ table, contract, steps, parties }) {
  const tiers = steps.map((step) => parties.find(({ party }) => party === partyOf(step))?.tier);
  const lanes = [...new Set(tiers)].sort();
  const scroller = useRef();
  useLayoutEffect(() => scroller.current.scrollTo(scroller.current.scrollWidth, 0), []);
  return html`
    <div class="scroll" tabindex="0" ref=${scroller}>
      <ol class="timeline lanes-${lanes.length}">
        <li class="legend" aria-hidden="true">${lanes.map((tier, lane) => html`<b class="lane-${lane}">${tierTitle(tier)}</b>`)}</li>
        ${steps.map(
          (step, place) => html`
          <li class="lane-${lanes.indexOf(tiers[place])}">
            <div class="when">${time(step.timeMs)}${step.takenMs !== undefined && html`<small>${t('timeline.taken', { time: elapsed(step.takenMs) })}</small>`}</div>
            ${place > 0 && tiers[place - 1] !== tiers[place] && html`<span class="turn from-${lanes.indexOf(tiers[place - 1])}" />`}
            <div class="step">
              <div>
                ${step.change ? html`<${Deed} table=${table} contract=${contract} change=${step.change} />` : html`<b>${t('timeline.only_sent')}</b>`}
                <small><span class="tier">${tierTitle(tiers[place])} · </span><${AccountName} name=${step.author} /></small>
              </div>
            </div>
            <${Recipients} deliveries=${step.deliveries} />
          </li>`,
        )}
      </ol>
    </div>`;
}

function Way({ table, contract, steps, isWhole, sent: { deliveries, complete } }) {
  const parties = useLoad(() => get('/v1/parties'), undefined, pauseMs);
  const awaited = [...new Set(deliveries.filter(isOpenDelivery).map(recipientOf))];
  const span =
    isWhole && steps.length > 1 && html`<small>${t('timeline.span', { time: elapsed(steps.at(-1).timeMs - steps[0].timeMs) })}</small>`;
  return html`
    <${Card} title=${t('timeline')} actions=${span}>
      ${parties.data ? html`<${Lanes} table=${table} contract=${contract} steps=${steps} parties=${parties.data.parties} />` : html`<${Loaded} from=${parties} />`}
      ${!isWhole && html`<footer class="muted">${t('timeline.cut', { n: steps.length })}</footer>`}
      ${
        deliveries.length > 0 &&
        html`
        <footer class="awaited">
          ${!complete ? t('timeline.unchecked') : awaited.length ? t('timeline.awaited', { names: shortList(awaited) }) : t('timeline.confirmed')}
        </footer>`
      }
    <//>`;
}

/** Nothing for a row that has never left one party. `history` is its newest page, and `sent` has its deliveries. */
export function Timeline({ table, contract, history, sent }) {
  const way = wayOf(history, sent.deliveries);
  const hasTravelled = new Set(way.steps.map(partyOf)).size > 1 || way.steps.some(({ deliveries }) => deliveries.length > 0);
  return hasTravelled && html`<${Way} table=${table} contract=${contract} sent=${sent} ...${way} />`;
}
