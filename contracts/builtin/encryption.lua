
-- The keys of encrypted fields; encryption.md explains them. Rows here are written by the actions below
-- and by nothing else.
local anyone = { "anyone" }
local name   = text{max=64, min=1}
local key    = bytes{max=32, min=32}
local keys   = bytes{max=2048, min=32} -- X25519: the present one, then earlier ones that the node still has
local id     = bytes{max=16, min=16}
local wrap   = bytes{max=80, min=80}
local table_name = text{max=129, min=3}
local scope  = bytes{max=255} -- the values of a key that party_in names, encoded

return {
  contract = "encryption", version = 1,
  tables = {
    -- A row counts only while its node has this link key and stays in the mesh.
    readers = {
      key    = { "node" },
      fields = { node = name, keys = keys, link_key = key,
                 changes = int64{min=1}, since_ms = int64 }, -- within the present hour
      read   = anyone,
    },
    -- Data keys, wrapped for each reader. Rows never change, so that nobody can take a key back.
    keys = {
      key    = { "id", "reader", "reader_key", "sender" },
      fields = { id = id, reader = name, reader_key = key, sender = name,
                 table = table_name, field = name, scope = scope, wrap = wrap },
      read   = anyone,
    },
  },
  actions = {
    publish = { may = anyone, doc = "Publish the keys of one's node; by nodes only.",
      params = { keys = keys, link_proof = bytes{max=64, min=64} } },
    share = { may = anyone, doc = "Give a data key to readers; by nodes and their administrators.",
      params = { id = id, table = table_name, field = name, scope = scope,
                 payer = optional(text{max=130, min=3}), -- the account@party whose value needs the key
                 wraps = list{ record{ reader = name, reader_key = key, wrap = wrap }, min=1, max=1200 } } },
  },
}
