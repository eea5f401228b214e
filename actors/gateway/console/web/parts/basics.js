// The elements of all screens. A `tone` is "good", "warn", "bad" or "plain".
import { hasText, isUnreadable, number, t, unreadableText } from '../format.js';
import { live } from '../live.js';
import { currentRoute, to } from '../routes.js';
import { html, useLayoutEffect } from '../ui.js';
import { Icon } from './icons.js';

/** `back` is [address, label]. */
export function Page({ title, about, back, actions, children }) {
  useLayoutEffect(() => {
    document.title = `${title} · ${live.session.node} · Tallymesh`;
  }, [title]);
  return html`
    <div class="heading">
      <div>
        ${back && html`<a class="back" href=${back[0]}>${back[1]}</a>`}
        <h1>${title}</h1>
        ${about && html`<p class="muted">${about}</p>`}
      </div>
      <div class="actions">${actions}</div>
    </div>
    ${children}`;
}

export const Card = ({ title, actions, children }) => html`
  <section class="card">
    ${title && html`<header><h2>${title}</h2><div class="actions">${actions}</div></header>`}
    ${children}
  </section>`;

export const Badge = ({ tone = 'plain', children }) => html`<span class="badge ${tone}">${children}</span>`;
export const Unknown = () => html`<i class="muted">${t('unknown')}</i>`;
export const PrintButton = () => html`<button onClick=${() => print()}>${t('print')}</button>`;
export const BlockLink = ({ height }) => html`<a href=${to(['block', height])}>${number(height)}</a>`;

/** Shows what is between backticks as code. */
export const withCode = (text) => text.split('`').map((part, i) => (i % 2 ? html`<code>${part}</code>` : part));

export const Empty = ({ icon = 'plain', hint, children }) => html`
  <div class="empty"><${Icon} name=${icon} /><p>${children}</p>${hint && html`<p class="muted">${withCode(hint)}</p>`}</div>`;

/** In place of a value that the account cannot read. `icon` is "hidden" or "encrypted". */
export const Withheld = ({ icon, children }) => html`<span class="withheld ${icon}"><${Icon} name=${icon} />${children}</span>`;

/** A value exactly as it is given. FieldValue in values.js formats the field of a row. */
export function Value({ of }) {
  if (of === undefined || of === null) return html`<i class="muted">${t('value.none')}</i>`;
  if (isUnreadable(of)) return html`<${Withheld} icon="encrypted"><bdi>${unreadableText(of)}</bdi><//>`;
  if (of === '') return html`<i class="muted">${t('value.empty')}</i>`;
  return typeof of === 'boolean' ? t(`value.${of}`) : html`<bdi class="value" translate=${false}>${of}</bdi>`;
}

/** `of` lists [label, content]; entries that are no list are left out. */
export const Facts = ({ of }) => html`
  <dl>${of.filter(Array.isArray).map(([label, content]) => html`<div><dt>${label}</dt><dd>${content}</dd></div>`)}</dl>`;

/** `columns` lists [heading, function of a row, class, aria-sort]. `printed` is repeated at the top of each printed page. */
export const Table = ({ columns, rows, printed }) => html`
  <div class="scroll" tabindex="0">
    <table>
      <thead>
        ${printed && html`<tr class="printed"><td colspan=${columns.length}>${printed}</td></tr>`}
        <tr>${columns.map(([heading, , kind, sort]) => html`<th scope="col" class=${kind} aria-sort=${sort}>${heading}</th>`)}</tr>
      </thead>
      <tbody>${rows.map((row) => html`<tr>${columns.map(([, cell, kind]) => html`<td class=${kind}>${cell(row)}</td>`)}</tr>`)}</tbody>
    </table>
  </div>`;

/** A line of a card that opens its detail. */
export const Line = ({ href, note, end, children }) => html`
  <a class="line" href=${href}><span class="grow">${children}${note && html`<small>${note}</small>`}</span>${end}</a>`;

/** `of` lists [address, label, is current]. */
export const Tabs = ({ of }) => html`
  <div class="tabs">${of.map(([href, label, current]) => html`<a href=${href} aria-current=${current ? 'page' : null}>${label}</a>`)}</div>`;

/** `name` is the query key of the cursor `next`. */
export function Pager({ name, next }) {
  const { name: screen, parts, query } = currentRoute();
  const at = (cursor) => to([screen, ...parts], { ...query, [name]: cursor });
  return (
    (next || query[name]) &&
    html`
    <footer class="actions">
      ${query[name] && html`<a class="button" href=${at()}>${t('page.first')}</a>`}
      ${next && html`<a class="button" href=${at(next)}>${t('page.next')}</a>`}
    </footer>`
  );
}

/** The node's own words, which are not translated. */
export const Detail = ({ text }) => text && html`<details><summary>${t('detail')}</summary><code lang="en">${text}</code></details>`;

export function Problem({ error, retry, children }) {
  const key = [`code.${error.code}.${error.detail}`, `code.${error.code}`, 'code.unexpected'].find(hasText);
  return html`
    <div class="notice bad" role="alert">
      <${Icon} name="warn" />
      <div class="grow">${children} ${error.label ? html`<bdi translate=${false}>${error.label}</bdi>` : t(key)}<${Detail} text=${error.message} /></div>
      ${retry && html`<button onClick=${() => retry()}>${t('retry')}</button>`}
    </div>`;
}

/** Shows the result of useLoad; `children` is a function of its data. */
export function Loaded({ from: { data, error, waiting, show, retry }, children }) {
  if (!data && !error) return html`<p class="loading" aria-busy="true">${t('loading')}</p>`;
  return html`
    ${error && html`<${Problem} error=${error} retry=${retry}>${data && t('outdated')}<//>`}
    ${data && children(data)}
    <div class="news" role="status">
      ${waiting && html`<button class="primary" onClick=${show}>${waiting.added ? t('news', { n: waiting.added }) : t('news.other')}</button>`}
    </div>`;
}
