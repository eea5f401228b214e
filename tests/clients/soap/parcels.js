// The SOAP client of Node.js stores a row, reads it back and gets a fault: tests/end_to_end/soap.
import soap from 'soap';

const [, , wsdl, token] = process.argv;
const exact = (text) => text; // JavaScript would round such numbers
const node = await soap.createClientAsync(wsdl, { customDeserializer: { long: exact, decimal: exact } });
node.setSecurity(new soap.BearerSecurity(token));

await node.Store_parcelsAsync({
  row: { id: 'js', owner: '长沙 & <sons>', price: '1234567890123.456', number: '9223372036854775807', state: 'new' },
});
const [{ row }] = await node.Get_parcelsAsync({ id: 'js' });
console.log(row.owner, row.price, row.number, row.state);
const send = () => node.sendAsync({ id: 'js', sent: '2026-11-05T16:30:00+08:00' });
await send();
await send().catch((failed) => {
  const { code, reason } = failed.root.Envelope.Body.Fault.detail.Refused;
  console.log(code, reason.split(': ').pop());
});
