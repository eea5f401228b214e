-- Orders that platforms place and headquarters accepts.
return {
  contract = "purchases", version = 1,
  tables = {
    orders = {
      label  = { en = "Purchase orders", zh = "采购订单" },
      key    = { "order_id" },
      fields = { order_id = text{max=32, min=1}, province = text{max=2},
                 amount = decimal{scale=2, min=0}, state = one_of{"new", "accepted", "done"} },
      labels = { order_id = { en = "Order number", zh = "订单号" },
                 province = { en = "Province code", zh = "省份代码" }, amount = { en = "Amount", zh = "金额" },
                 state = { en = "State", zh = "状态" }, ["state.new"] = { en = "New", zh = "新建" },
                 ["state.accepted"] = { en = "Accepted", zh = "已受理" },
                 ["state.done"] = { en = "Done", zh = "已完成" } },
      index  = { {"province"}, {"state"} },
      read   = { "level1", "level2", "level3", "service" },
      store  = { "level1", "level2", "level3", "service" },
      delete = { "level1" },
    },
  },
}
