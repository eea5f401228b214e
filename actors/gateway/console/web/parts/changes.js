// Changes of rows: one line for each field that differs.
import { isMasked, isUnreadable, t, time } from '../format.js';
import { to, toOperation } from '../routes.js';
import { html, useState } from '../ui.js';
import { Badge, Value } from './basics.js';
import { AccountName } from './party.js';
import { fieldOf, FieldValue, inOrder, Label } from './values.js';

const firstLines = 8;

export const changeId = (x) => JSON.stringify([x.operation, x.author, x.key]);
/** For a change from a history or a trace. */
export const isRetirement = (x) => x.action === 'retire' || x.retired;

/** Says that values are of an earlier version of the contract. */
export const EarlierForm = ({ of }) =>
  of &&
  html`
  <p class="muted">
    ${t('form.earlier', of)} ${of.withheld.length > 0 && t('form.withheld', { names: of.withheld.join(', ') })}
  </p>`;

/** Today's labels and types do not describe the fields that have changed since these forms. */
export function inForms(table, ...forms) {
  const changed = forms.flatMap((x) => x?.changed ?? []);
  const without = (all = {}) => Object.fromEntries(Object.entries(all).filter(([path]) => !changed.includes(path.split('.')[0])));
  return {
    ...table,
    labels: without(table?.labels),
    fields: { ...table?.fields, ...Object.fromEntries(changed.map((name) => [name, ''])) },
  };
}

/** Different masks prove a change, but equal ones prove nothing. */
function mayBeEqual(before, after) {
  if (isMasked(before) !== isMasked(after)) return before !== undefined && after !== undefined;
  return isUnreadable(before) && before.encrypted === after?.encrypted && before.hint === after.hint;
}

/** `before` and `after` are rows, or null. */
export function Diff({ table, before, after }) {
  const [expanded, setExpanded] = useState(false);
  const names = inOrder(table, Object.keys({ ...before, ...after })).filter((name) => fieldOf(before, name) !== fieldOf(after, name));
  if (names.length === 0) return html`<p class="muted">${t('diff.none')}</p>`;
  const shown = expanded ? names : names.slice(0, firstLines);
  const isUnknown = (name) => mayBeEqual(fieldOf(before, name), fieldOf(after, name));
  return html`
    <ul class="diff">
      ${shown.map(
        (name) => html`
        <li>
          <span class="muted"><${Label} owner=${table} name=${name} /></span>
          ${
            isUnknown(name)
              ? html`<span><${Value} of=${after[name]} /> <span class="muted">${t('diff.unknown')}</span></span>`
              : html`<span>
            ${before && html`<del><${FieldValue} table=${table} name=${name} row=${before} /></del>`}
            ${before && after && ' → '}
            ${after && html`<ins><${FieldValue} table=${table} name=${name} row=${after} /></ins>`}
          </span>`
          }
        </li>`,
      )}
    </ul>
    ${
      shown.length < names.length &&
      html`
      <button type="button" class="quiet" onClick=${() => setExpanded(true)}>${t('diff.all', { n: names.length })}</button>`
    }`;
}

const kindOf = (of) =>
  of.erased
    ? 'erased'
    : of.anonymises
      ? 'anonymised'
      : of.migration
        ? 'migrated'
        : isRetirement(of)
          ? 'retired'
          : of.old_key
            ? 'arrived'
            : of.new_key
              ? 'left'
              : !of.after
                ? 'deleted'
                : of.before
                  ? 'changed'
                  : 'created';
export const changeTitle = (change) => t(`change.${kindOf(change)}`, { key: (change.old_key ?? change.new_key)?.join(', ') });

/** A change from a history or a trace. `children` say which row it is, and `end` closes the first line. */
export function Change({ table, of, end, children }) {
  const kind = kindOf(of);
  // Both sides are the same row, so a field that one of them shows is not hidden in the other.
  const unhidden = { ...inForms(table, of.before_form, of.after_form), hidden: {} };
  return html`
    <article class="change">
      <div class="about">
        <${Badge} tone=${{ created: 'good', deleted: 'bad' }[kind]}>${changeTitle(of)}<//>
        ${children}
        ${of.migration && html`<a href=${to(['proposal', of.migration.proposal])}>${t('change.version', of.migration)}</a>`}
        ${of.author && (of.migration ? html`<span class="muted">${t('change.values_by', of)}</span>` : html`<b><${AccountName} name=${of.author} /></b>`)}
        ${of.call && html`<code>${of.call}</code>`}
        <span class="grow" />
        ${of.operation && html`<a href=${toOperation(of.operation, of.migration ? undefined : of.author, of.height)}>${time(of.time_ms)}</a>`}
        ${end}
      </div>
      <${Diff} table=${unhidden} ...${kind === 'retired' ? { after: of.before } : { before: of.before, after: of.after }} />
      <${EarlierForm} of=${of.before_form ?? of.after_form} />
    </article>`;
}
