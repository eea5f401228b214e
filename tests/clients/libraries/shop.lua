-- The contract of ../vectors.json, and of tests/end_to_end/client_kills.
local all = { "anyone" }
return {
  contract = "shop", version = 1,
  tables = {
    samples = {
      key = { "id" }, personal = { "name", "day" },
      fields = {
        id = int64, name = optional(text{max=8}), count = optional(int64), percent = optional(int64{min=0, max=100}),
        price = optional(decimal{scale=2}), rate = optional(decimal{precision=6, scale=4}), fee = optional(decimal{scale=2, min=0, currency="CNY"}),
        total = optional(decimal{precision=38, scale=10}), single = optional(float32), double = optional(float64), flag = optional(bool),
        raw = optional(bytes{max=4}), state = optional(one_of{"new", "已完成", 'a"b, c}'}), day = optional(date), at = optional(datetime),
        wall = optional(local_datetime), ref = optional(uuid), extra = optional(json{max=40}),
      },
      index = { { "name" } }, read = all, store = all, delete = all, erase = all, distribute = all,
    },
    notes = {
      key = { "folder", "title" },
      fields = { folder = text{max=40}, title = text{max=40}, limit = optional(int64), phone = optional(encrypted(text{max=20}, { "hq" })) },
      read = all, store = all, delete = all,
    },
    entries = { key = { "client", "number" }, fields = { client = text{max=8}, number = int64 }, read = all },
    counts = { key = { "client" }, fields = { client = text{max=8}, count = int64, done = bool }, read = all },
  },
  actions = {
    order = { may = all,
      params = { remark = optional(text{max=20}),
                 lines = list{ record{ product = one_of{"sim", "路由器"}, price = decimal{scale=2}, due = optional(datetime) }, max=3, min=1 } },
      run = function(ctx, p) return { lines = #p.lines } end },
    -- An operation that is executed twice leaves one entry too many.
    count = { may = all, params = { client = text{max=8}, done = bool },
      run = function(ctx, p)
        local held = ctx.get("counts", p.client)
        local count = (held and held.count or 0) + 1
        ctx.store("counts", { client = p.client, count = count, done = p.done })
        ctx.store("entries", { client = p.client, number = count })
      end },
  },
}
