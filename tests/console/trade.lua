-- Tables for the tests of "Compare a file".
local all = { "anyone" }
local id = text{max=60}

local function orders(label, number)
  return {
    label = label, key = { "number" },
    fields = { number = id, customer = id, state = one_of{"new", "done", "void"}, amount = decimal{scale=2, min=0},
               placed = datetime, due = optional(date), paid = optional(bool), memo = optional(id),
               cost = optional(decimal{scale=2}), card = optional(encrypted(id, { "hq" })) },
    labels = { number = number, customer = { en = "Customer", zh = "客户" }, state = { en = "State", zh = "状态" },
               ["state.new"] = { en = "New", zh = "新建" }, ["state.done"] = { en = "Done", zh = "已完成" },
               ["state.void"] = { en = "Void", zh = "已作废" }, amount = { en = "Amount", zh = "金额" },
               placed = { en = "Placed", zh = "下单时间" }, due = { en = "Due", zh = "交付日期" },
               paid = { en = "Paid", zh = "已付款" }, memo = { en = "Memo", zh = "备注" },
               cost = { en = "Cost", zh = "成本" }, card = { en = "Card", zh = "卡号" } },
    read = all, store = all, delete = all, erase = all, hide = { cost = { "admin@hq" } } }
end

return {
  contract = "trade", version = 1,
  tables = {
    orders = orders({ en = "Orders", zh = "订单" }, { en = "Order number", zh = "订单号" }),
    returns = orders({ en = "Returns", zh = "退货单" }, { en = "Return number", zh = "退货单号" }),
    fees = { key = { "id" }, fields = { id = id, coin = id, fee = decimal{scale=2, currency_in="coin"} }, read = all, store = all },
  },
}
