// Changes of rows: one line for each field that differs.
import { isUnreadable, t, time } from '../format.js';
import { toOperation } from '../routes.js';
import { html, useState } from '../ui.js';
import { Badge, Value } from './basics.js';

const firstLines = 8;

/** A field can have the name of a member that all objects inherit. */
export const fieldOf = (row, name) => (row && Object.hasOwn(row, name) ? row[name] : undefined);
export const changeId = (x) => JSON.stringify([x.operation, x.author, x.key]);

/** `before` and `after` are rows, or null. */
export function Diff({ before, after }) {
  const [expanded, setExpanded] = useState(false);
  const names = Object.keys({ ...before, ...after }).filter((name) => fieldOf(before, name) !== fieldOf(after, name));
  if (names.length === 0) return html`<p class="muted">${t('diff.none')}</p>`;
  const shown = expanded ? names : names.slice(0, firstLines);
  const isUnknown = (name) => isUnreadable(fieldOf(before, name)) && fieldOf(before, name).encrypted === fieldOf(after, name)?.encrypted;
  return html`
    <ul class="diff">
      ${shown.map((name) => html`
        <li>
          <code>${name}</code>
          ${isUnknown(name) ? html`<span><${Value} of=${after[name]} /> <span class="muted">${t('diff.unknown')}</span></span>` : html`<span>
            ${before && html`<del><${Value} of=${fieldOf(before, name)} /></del>`}
            ${before && after && ' → '}
            ${after && html`<ins><${Value} of=${fieldOf(after, name)} /></ins>`}
          </span>`}
        </li>`)}
    </ul>
    ${shown.length < names.length && html`
      <button class="quiet" onClick=${() => setExpanded(true)}>${t('diff.all', { n: names.length })}</button>`}`;
}

/** A change from a history or a trace. `children` say which row it is, and `end` closes the first line. */
export function Change({ of, end, children }) {
  const kind = of.erased ? 'erased' : !of.after ? 'deleted' : of.before ? 'changed' : 'created';
  return html`
    <article class="change">
      <div class="about">
        <${Badge} tone=${{ created: 'good', deleted: 'bad' }[kind]}>${t(`change.${kind}`)}<//>
        ${children}
        ${of.author && html`<b>${of.author}</b>`}
        ${of.call && html`<code>${of.call}</code>`}
        <span class="grow" />
        ${of.operation && html`<a href=${toOperation(of.operation, of.author)}>${time(of.time_ms)}</a>`}
        ${end}
      </div>
      <${Diff} before=${of.before} after=${of.after} />
    </article>`;
}
