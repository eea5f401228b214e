// Where a file is dropped or chosen.
import { Failure } from '../../api.js';
import { t } from '../../format.js';
import { describeJobs } from '../../jobs.js';
import { useLoad } from '../../live.js';
import { Problem } from '../../parts/basics.js';
import { Icon } from '../../parts/icons.js';
import { isolated } from '../../parts/values.js';
import { html, useState } from '../../ui.js';
import { chooseFile, useWork } from './work.js';

const pauseMs = 30000;

export function DropZone() {
  const { data: jobs, error, retry } = useLoad(describeJobs, undefined, pauseMs);
  const { file: former } = useWork();
  const [refusal, setRefusal] = useState();
  const [isOver, setOver] = useState(false);

  function take(file) {
    if (!file || !jobs) return;
    if (file.size > jobs.maxFileBytes) return setRefusal(new Failure({ code: 'file_too_large' }));
    setRefusal();
    chooseFile(file);
    location.hash = '#/compare';
  }

  function drag(event) {
    event.preventDefault();
    setOver(event.type === 'dragover');
    if (event.type === 'drop') take(event.dataTransfer.files[0]);
  }

  function pick({ target }) {
    take(target.files[0]);
    target.value = ''; // the same file can be chosen again
  }

  if (jobs?.off) return html`<div class="unprinted"><${Problem} error=${jobs.off} /></div>`;
  return html`
    <div class="unprinted drop ${isOver ? 'over' : ''}" aria-busy=${!jobs && !error} onDragOver=${drag} onDragLeave=${drag} onDrop=${drag}>
      <${Icon} name="upload" />
      <div class="grow"><h2>${t('compare.title')}</h2><p class="muted">${t('compare.drop')}</p></div>
      ${former && location.hash !== '#/compare' && html`<a href="#/compare" translate=${false}>${t('compare.resume', { file: isolated(former.name) })}</a>`}
      <label class="button">${t('compare.pick_file')}<input type="file" disabled=${!jobs} onChange=${pick} /></label>
      ${refusal && html`<${Problem} error=${refusal} />`}
      ${!jobs && error && html`<${Problem} error=${error} retry=${retry} />`}
    </div>`;
}
