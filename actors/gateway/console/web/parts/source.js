// The source of a contract. That of a proposed one is compared with the one that it replaces: in words, and line by line.
import { get, rowsOf } from '../api.js';
import { t } from '../format.js';
import { runJob } from '../jobs.js';
import { html, useLayoutEffect, useState } from '../ui.js';
import { Badge, Card, Problem, withCode } from './basics.js';
import { Rights } from './rights.js';

const contextLines = 3;
const maxCells = 16_000_000; // beyond it, all old lines count as removed and all new ones as added

/** A version of genesis is in mesh.sources only after it was replaced. */
export async function sourceOf(contract, digest) {
  if (!digest) return '';
  const found = (await rowsOf('mesh.sources', { digest }))[0] ?? (await get(`/v1/contracts/${encodeURIComponent(contract)}`));
  if (found.digest !== digest) throw new Error(`no source ${digest}`);
  return found.source;
}

const linesOf = (source) => (source ? source.trimEnd().split(/\r\n|\r|\n/) : []); // each of them ends a comment in Lua

/** Lists {sign, text, number} along a longest common subsequence. Removed lines have no number. */
function compare(before, after) {
  const width = after.length + 1;
  const fits = (before.length + 1) * width <= maxCells;
  const common = new Uint16Array(fits ? (before.length + 1) * width : 0);
  const at = (i, j) => (fits ? common[i * width + j] : 0);
  for (let i = before.length - 1; fits && i >= 0; --i)
    for (let j = after.length - 1; j >= 0; --j)
      common[i * width + j] = before[i] === after[j] ? at(i + 1, j + 1) + 1 : Math.max(at(i + 1, j), at(i, j + 1));
  const lines = [];
  for (let i = 0, j = 0; i < before.length || j < after.length;) {
    const sign = before[i] === after[j] ? ' ' : j === after.length || (i < before.length && at(i + 1, j) >= at(i, j + 1)) ? '−' : '+';
    lines.push(sign === '−' ? { sign, text: before[i] } : { sign, text: after[j], number: ++j });
    if (sign !== '+') ++i;
  }
  return lines;
}

export async function compareSources({ contract, base, digest }) {
  const [before, after] = await Promise.all([sourceOf(contract, base), sourceOf(contract, digest)]);
  return { before, after, lines: compare(linesOf(before), linesOf(after)) };
}

/** One difference of tools/common/contract/differences.hpp. */
function Difference({ aspect, name, before, after }) {
  const change = after === undefined ? 'removed' : before === undefined ? 'added' : 'changed';
  const value = (text) => (text === 'no one' ? t('diff.no_one') : html`<code>${text}</code>`);
  return html`
    <li>
      <${Badge} tone=${{ added: 'good', removed: 'bad', changed: 'warn' }[change]}>${t(`diff.${change}`)}<//>
      ${' '}${withCode(t(`diff.of.${aspect}`, { name }))} ${before && value(before)}${before && after && ' → '}${after && value(after)}
    </li>`;
}

/** First the rights in plain words, then `children`, then all that the contracts declare differently. */
export function Differences({ before, after, parties, children }) {
  const [{ found, error }, setState] = useState({});
  const run = () =>
    runJob('diff', { before, after }).then(
      (result) => setState({ found: result }),
      (failure) => setState({ error: failure }),
    );
  useLayoutEffect(() => void run(), []);
  return html`
    ${
      found
        ? html`<${Rights} ...${found} parties=${parties} />`
        : error
          ? html`<${Problem} error=${error} retry=${run} />`
          : html`<p class="loading" aria-busy="true">${t('loading')}</p>`
    }
    ${children}
    ${
      found &&
      html`
      <${Card} title=${t('diff')}>
        <div class="change commands declarations">
          ${Array.from(
            Map.groupBy(found.differences, (x) => x.subject),
            ([subject, own]) => html`
            ${subject && html`<h3>${withCode(t(`diff.${subject.split(' ')[0]}`, { name: subject.split(' ')[1] }))}</h3>`}
            <ul class="differences">${own.map(Difference)}</ul>`,
          )}
          <p class="muted">${t('diff.functions')}</p>
        </div>
      <//>`
    }`;
}

const sourceLine = ({ sign, number, text }) => html`
  <div class=${{ '+': 'good', '−': 'bad' }[sign]}><i>${number}</i><i>${sign} </i><span>${text}</span></div>`;

export const WholeSource = ({ source }) => html`
  <div class="source" tabindex="0" translate=${false}>${linesOf(source).map((text, i) => sourceLine({ sign: ' ', number: i + 1, text }))}</div>`;

export function Source({ lines }) {
  const [whole, setWhole] = useState(false);
  const count = (sign) => lines.filter((x) => x.sign === sign).length;
  const isNear = lines.map((_, i) => lines.slice(Math.max(i - contextLines, 0), i + contextLines + 1).some((x) => x.sign !== ' '));
  return html`
    <${Card} title=${t('source', { added: count('+'), removed: count('−') })} actions=${
      isNear.includes(false) &&
      html`
      <button class="quiet" onClick=${() => setWhole(!whole)}>${t(whole ? 'source.changes' : 'source.whole')}</button>`
    }>
      <div class="source" tabindex="0" translate=${false}>
        ${lines.map((x, i) => (whole || isNear[i] ? sourceLine(x) : (i === 0 || isNear[i - 1]) && html`<div class="plain"><i>⋯</i></div>`))}
      </div>
    <//>`;
}
