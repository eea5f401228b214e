-- Tables for the tests of the console.
local all = { "anyone" }
local id = text{max=40}
local script = "<img src=x onerror=alert(1)>"
local own = party_in("region", { ["37"] = "hq", ["38 or 39"] = "hq", ["32"] = "coop" })
local wide = { id = id }
for i = 1, 255 do wide["f" .. i] = int64 end

return {
  contract = "shop", version = 1,
  tables = {
    items = { key = { "id" }, index = { { "shelf", "count" } },
              fields = { id = id, count = int64, shelf = optional(text{max=80}), sold = optional(bool) },
              read = all, store = all, delete = all, erase = all, distribute = all },
    wide  = { key = { "id" }, fields = wide, read = all, store = all },
    many  = { key = { "id" }, fields = { id = id }, read = all, store = all },
    cards = { key = { "id" }, fields = { id = id, pin = optional(id), note = optional(id) },
              read = { "author" }, store = all, hide = { pin = { "service" }, note = { "author" } } },
    notes = { key = { "id" }, fields = { id = id }, read = { "author" }, store = all, distribute = all },
    depots = { key = { "region", "code" },
               fields = { region = id, code = id, size = int64, note = optional(id) }, defaults = { size = 5, note = "new" },
               read = all, store = { own } },
    routes = { key = { "from", "to" }, fields = { from = id, to = one_of{"hq", "coop"} },
               read = all, store = { party_in("from"), party_in("to") } },
    orders = {
      label = { en = "Orders", zh = "订单" },
      key = { "number" }, index = { { "placed" }, { "due" }, { "state", "paid" }, { "phone" } }, unique = { { "phone" } },
      fields = { number = int64, state = one_of{"new", "done", "odd"}, amount = decimal{scale=2, min=0}, placed = datetime,
                 due = optional(date), paid = optional(bool), phone = optional(id), cost = optional(decimal{scale=2}),
                 memo = optional(id), card = optional(encrypted(id, { "coop", "platform" })) },
      labels = { number = { en = "Number", zh = "订单号" }, state = { en = "State", zh = "状态" },
                 ["state.new"] = { en = "New", zh = "新建" }, ["state.done"] = { en = "Done", zh = "已完成" },
                 ["state.odd"] = { en = script }, amount = { en = "Amount", zh = "金额" },
                 placed = { en = "Placed", zh = "下单时间" }, due = { en = "Due", zh = "交付日期" },
                 paid = { en = "Paid", zh = "已付款" }, phone = { en = "Phone", ["zh-CN"] = "电话" },
                 cost = { en = "Cost", zh = "成本" }, memo = { en = "\u{202E}" .. script, zh = "备注" } },
      read = all, store = all, distribute = all, hide = { cost = { "service" }, memo = { "author" } } },
  },
  actions = {
    reprice = { may = all, label = { en = "Change the price", zh = "调整价格" },
                params = { number = int64, amount = decimal{scale=2}, parts = optional(list{ int64, max=3 }) },
                labels = { number = { en = "Number", zh = "订单号" }, amount = { en = "New amount", zh = "新金额" } },
                run = function(ctx, p)
                  ctx.store("orders", { number = p.number, amount = p.amount, phone = p.parts and tostring(p.parts[1]) })
                end },
    supply = { may = { own }, label = { en = "Supply", zh = "补货" },
               params = { region = id, code = id,
                          lines = list{ record{ product = one_of{"sim", "a}, b"}, price = decimal{scale=2}, gift = optional(bool) }, min=1, max=3 },
                          address = optional(record{ city = text{min=1, max=9}, floor = optional(int64) }) },
               labels = { lines = { en = "Lines", zh = "明细" }, ["lines.product"] = { en = "Product", zh = "产品" },
                          ["lines.product.sim"] = { en = "SIM card", zh = "SIM 卡" }, ["lines.price"] = { en = "Price", zh = "单价" } },
               run = function(ctx, p) ctx.emit("supplied", { lines = p.lines, address = p.address }) end },
    recount = { may = all, params = { id = id, count = int64 },
                run = function(ctx, p) ctx.store("items", { id = p.id, count = p.count }) end },
    inspect = { may = all, params = { id = id }, label = { en = "Inspect" },
                run = function(ctx, p) return { item = ctx.get("items", p.id), notes = { script, false } } end },
  },
}
