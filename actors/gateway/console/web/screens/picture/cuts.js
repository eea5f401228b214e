// Draws broken links over the picture. CSS places the nodes, so the lines are measured afterwards.
import { html, useLayoutEffect, useRef, useState } from '../../ui.js';

/** More lines would hide the nodes, each of which also says which links it has lost. */
const maxLines = 12;
const bendPx = 34;
const clearancePx = 4; // from the last line of text in a node

/** The four points of a curve from the lower edge of the upper box to the top of the other. In one row, it is an arc above both. */
function curveBetween(boxes, origin) {
  const [upper, lower] = boxes.toSorted((a, b) => a.top - b.top || a.left - b.left);
  const isOneRow = lower.top < upper.bottom;
  const shift = upper.left < lower.left ? 0.25 : -0.25;
  const from = [upper.left + (0.5 + shift) * upper.width - origin.left, (isOneRow ? upper.top : upper.bottom + clearancePx) - origin.top];
  const to = [lower.left + (0.5 - shift) * lower.width - origin.left, lower.top - origin.top];
  return [from, [from[0], from[1] + (isOneRow ? -bendPx : bendPx)], [to[0], to[1] - bendPx], to];
}

/** `of` lists pairs of names. The parent of this element has the nodes, as elements with `data-node`. */
export function Cuts({ of: pairs }) {
  const overlay = useRef();
  const [measured, setMeasured] = useState('[]');
  function measure() {
    const nodes = overlay.current.parentNode.querySelectorAll('[data-node]');
    const boxOf = (name) =>
      Array.from(nodes)
        .find((node) => node.dataset.node === name)
        ?.getBoundingClientRect();
    const ends = (pairs.length > maxLines ? [] : pairs).map((pair) => pair.map(boxOf)).filter((boxes) => boxes.every(Boolean));
    // As a text, so that equal curves cause no further rendering.
    setMeasured(JSON.stringify(ends.map((boxes) => curveBetween(boxes, overlay.current.getBoundingClientRect()))));
  }
  useLayoutEffect(() => {
    measure();
    const observer = new ResizeObserver(measure);
    observer.observe(overlay.current);
    return () => observer.disconnect();
  }, [pairs]);
  return html`
    <svg class="cuts" ref=${overlay} aria-hidden="true">
      ${JSON.parse(measured).map(
        ([from, ...rest]) => html`
        <path class="cut" d="M${from}C${rest.join(' ')}" />
        ${[from, rest[2]].map((end) => html`<g transform="translate(${end})"><circle r="6" /><path d="M-2.2-2.2l4.4 4.4m0-4.4l-4.4 4.4" /></g>`)}`,
      )}
    </svg>`;
}
