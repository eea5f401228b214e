// Stores a row, calls an action, reads and deletes the row, with types that openapi-typescript generates:
// tests/end_to_end/clients. Usage: node parcels.js URL TOKEN
import assert from "node:assert/strict";
import createClient from "openapi-fetch";
import type { components, paths } from "./generated.js";

type Schemas = components["schemas"];
const [url, token] = process.argv.slice(2);
const node = createClient<paths>({ baseUrl: url, headers: { Authorization: `Bearer ${token}` } });
const number = "9223372036854775807", received = "2026-11-05T08:30:00.000000Z";
const read = () => node.GET("/v1/tables/parcels.parcels/rows/{key}", { params: { path: { key: number } } });

async function submit(operation: Schemas["store_parcels" | "call_receipt" | "delete_parcels"]) {
  const { data, error } = await node.POST("/v1/operations", { params: { query: { wait: "finalized" } }, body: operation });
  assert.equal(error, undefined);
  assert.ok(data && "ok" in data && data.ok);
}

const row: Schemas["parcels_row"] = { number, owner: "长沙", price: "1234567890123.456" };
await submit({ contract: "parcels", action: "store", arguments: { table: "parcels", row: { ...row, pin: "1234" } } });
await submit({ contract: "parcels", action: "receipt", arguments: { number, received } });
assert.deepEqual((await read()).data?.row, { ...row, received });
const list = await node.GET("/v1/tables/parcels.parcels/rows", { params: { query: { limit: 10 } } });
assert.deepEqual(list.data?.rows?.map((each) => each.row?.number), [number]);
await submit({ contract: "parcels", action: "delete", arguments: { table: "parcels", key: [number] } });
assert.equal((await read()).response.status, 404);

// @ts-expect-error a row has no such field
const wrongRow: Schemas["parcels_row"] = { ...row, colour: "red" };
// @ts-expect-error an argument is missing
const wrongArguments: Schemas["call_receipt"]["arguments"] = { number };
