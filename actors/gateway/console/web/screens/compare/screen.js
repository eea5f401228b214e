// Compares a file with a table: first how to read it, then the result and what to do about it.
import { hasText, list, number, size, t } from '../../format.js';
import { Page, Problem } from '../../parts/basics.js';
import { Icon } from '../../parts/icons.js';
import { isolated, labelOf, Name } from '../../parts/values.js';
import { html, useState } from '../../ui.js';
import { DropZone } from './drop.js';
import { Mapping, failedPreconditionOf } from './mapping.js';
import { Findings, Verdict } from './result.js';
import { save } from './saved.js';
import { Steps } from './steps.js';
import { cancel, compare, encryptedFields, update, useWork } from './work.js';

/** Floats, so that the menus do not move while a job runs. */
function Progress({ running: { name }, progress }) {
  const { waiting, label, done, total } = progress ?? {};
  const key = waiting ? 'progress.waiting' : hasText(`progress.${label}`) ? `progress.${label}` : `progress.${name}`;
  const isCounted = done > 0 && label !== 'rows read by the node'; // it can read each row several times
  return html`
    <div class="toast">
      <div class="notice plain running" role="status" aria-busy="true">
        <progress aria-label=${t(key)} ...${total > 0 && { value: done, max: total }} key=${total > 0} />
        <span>${t(key)} ${isCounted && number(done)}${isCounted && total > 0 && ` / ${number(total)}`}</span>
        <button onClick=${cancel}>${t('cancel')}</button>
      </div>
    </div>`;
}

const Failed = ({ name, error, retry }) => html`
  <${Problem} error=${error} retry=${retry} />
  ${(name === 'ask' || name === 'store') && error.code !== 'plan_changed' && html`<p class="notice warn">${t(`${name}.undecided`)}</p>`}`;

export function Compare() {
  const work = useWork();
  const { file, preview, result, pinned, running, failed, checked, step } = work;
  const [unmasked, setUnmasked] = useState(); // the result whose encrypted values are shown
  if (!file) return html`<${Page} title=${t('compare.title')}><${DropZone} /><//>`;
  const failedPrecondition = preview && !preview.fault && !result && failedPreconditionOf(work);
  const encrypted = encryptedFields(work);
  const table = { ...work.table, masked: unmasked === result ? [] : encrypted };
  const isBusy = Boolean(running);
  const begin = () => {
    save(work);
    compare();
  };
  const actions = result
    ? html`
    <button disabled=${isBusy} onClick=${() => update({ result: null, failed: null })}>${t('compare.change')}</button>
    <button disabled=${isBusy} onClick=${compare}>${t('compare.again')}</button>`
    : html`
    <button class="primary" disabled=${isBusy || !checked || Boolean(failedPrecondition)} onClick=${begin}>${t('compare.start')}</button>`;
  return html`
    <${Page} title=${t('compare.title')} about=${html`<${Name}>${file.name}<//> · ${size(file.size)}`} actions=${actions}>
      ${failed && html`<${Failed} ...${failed} />`}
      ${failedPrecondition && html`<p class="notice warn" role="status" translate=${false}>${failedPrecondition}</p>`}
      ${
        encrypted.length > 0 &&
        html`
        <div class="notice plain unprinted">
          <${Icon} name="encrypted" />
          <span class="grow">${t(result ? 'reveal.compared' : 'reveal.compare', { names: list(encrypted.map((name) => `“${isolated(labelOf(table, name))}”`)) })}</span>
          ${result && html`<button onClick=${() => setUnmasked(unmasked !== result && result)}>${t(unmasked === result ? 'reveal.hide' : 'reveal.compared.show')}</button>`}
        </div>`
      }
      ${
        result
          ? html`
        <${Verdict} table=${table} result=${result} where=${pinned.where} />
        <${Steps} work=${{ ...work, table }} />
        ${step !== 'store' && html`<${Findings} table=${table} result=${result} />`}`
          : preview &&
            html`
        <fieldset class="whole" disabled=${running?.name === 'compare'}><${Mapping} work=${work} /></fieldset>`
      }
      ${!result && !running && (preview?.fault || !preview) && html`<${DropZone} />`}
      ${running && html`<${Progress} ...${work} />`}
    <//>`;
}
