// The verdict on the mesh, and the findings of `why` in the chosen language.
import { duration, list, t } from '../format.js';
import { mayOperateNode, useLive } from '../live.js';
import { to } from '../routes.js';
import { html } from '../ui.js';
import { withCode } from './basics.js';
import { useCopies } from './copies.js';
import { Icon } from './icons.js';

const mostNamed = 3;
const aboutCopy = /^(sync|comparison)_/; // the console shows these from /v1/copies, which all accounts may read
const serious = ['disconnected', 'silent', 'halted', 'differs', 'contradicts', 'runs_twice'];

export const toneOf = ({ state }) => (state === 'ok' ? 'good' : serious.includes(state) ? 'bad' : 'warn');
export const sickFirst = (nodes) => ['bad', 'warn', 'good'].flatMap((tone) => nodes.filter((each) => toneOf(each) === tone));

/** Lists {what, advice, reason} for a node of /v1/mesh. Without /v1/why, only its state is known. */
export function findingsOf(node, why) {
  const found = why?.findings.filter((each) => !aboutCopy.test(each.code) && (each.parameters.peer ?? each.node) === node.node) ?? [];
  if (found.length === 0 && node.state !== 'ok')
    found.push({ code: node.state, parameters: { blocks: node.lag, height: node.differs_at } });
  return found.map(({ code, parameters }) => {
    const all = { ...parameters, node: node.node, time: duration(parameters.for_ms ?? 0) };
    const advice = mayOperateNode() || code === 'impaired' ? `advice.${code}` : 'advice.user';
    return { what: t(`finding.${code}`, all), advice: withCode(t(advice, all)), reason: parameters.reason };
  });
}

// These findings belong to no node. Each function lists {what, advice}.
const worded = ({ code, parameters }) => ({
  what: t(`finding.${code}`, { ...parameters, time: duration(parameters.for_ms ?? 0) }),
  advice: withCode(t(`advice.${code}`, parameters)),
});
const findingsWith = (codes) => (why) => (why?.findings ?? []).filter(({ code }) => codes.includes(code)).map(worded);
export const keyFindings = findingsWith(['keys_lost', 'only_reader', 'keys_missing']);
export const erasureFindings = findingsWith(['erasure_open', 'erasure_excepts']);

export const confirmsChanges = (mesh) => mesh.verdict === 'idle' || mesh.verdict === 'finalizes';

/** Working nodes are green only if all copies are known to be in sync. With `belowCopies`, the page has already said if they are not. */
function verdictOfCopies(copies, belowCopies) {
  const troubled = copies && copies.total - copies.in_sync;
  if (troubled === 0) return ['good', t('verdict.well')];
  return troubled && !belowCopies ? ['warn', t('verdict.copies', { n: troubled }), '#/copies'] : ['plain', t('verdict.nodes_well')];
}

/** Returns [tone, sentence], or nothing if all nodes work. */
function verdictOfNodes(mesh, sick) {
  if (!confirmsChanges(mesh)) return ['bad', t(`verdict.${mesh.verdict}`)];
  if (sick.length === 0) return undefined;
  const names = sick.length > mostNamed ? t('nodes', { n: sick.length }) : list(sick.map((each) => each.node));
  return ['warn', t('verdict.attention', { names, n: sick.length })];
}

export function Verdict({ withAdvice, belowCopies }) {
  const { mesh, why, stale } = useLive();
  const copies = useCopies();
  const known = mesh && !stale;
  const sick = known ? sickFirst(mesh.nodes).filter((each) => each.state !== 'ok') : [];
  const [tone, sentence, href = '#/mesh'] = known
    ? (verdictOfNodes(mesh, sick) ?? verdictOfCopies(copies.current, belowCopies))
    : ['plain', t(stale ? 'verdict.stale' : 'loading')];
  const counts = known && t('verdict.counts', { ...mesh, n: mesh.nodes.filter((each) => each.voter).length });
  const more = known && (mesh.taking_part === mesh.quorum && sick.length ? 'verdict.no_spare' : mesh.verdict === 'idle' && 'verdict.idle');
  return html`
    <section class="verdict ${tone}" aria-busy=${(!mesh || copies.isLoading) && !stale}>
      <a class="summary" href=${href}>
        <${Icon} name=${tone} />
        <div><h2 aria-live="polite">${sentence}</h2><p>${stale ? t('verdict.stale.hint') : counts} ${more && t(more)}</p></div>
      </a>
      ${
        withAdvice &&
        sick.slice(0, mostNamed).map((node) => {
          const [{ what, advice }] = findingsOf(node, why);
          return html`<a class="line" href=${to(['partner', node.node])}><span class="grow"><b>${what}</b> ${advice}</span></a>`;
        })
      }
    </section>`;
}
