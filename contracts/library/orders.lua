-- Orders that pass through three levels: level 1 starts or changes an order, level 2 processes it,
-- level 3 carries it out. Each step is recorded in `steps` and distributed to all nodes. See
-- CONTRACTS.md.

local everyone = { "level1", "level2", "level3", "service" }
local day_s = 24 * 3600 -- deadline for delivery
local order_id = text{max=32, min=1}
local note = text{max=400, min=1}
local state = one_of{"new", "processed", "rejected", "received", "done", "failed", "cancelled"}

-- The states in which each action is allowed.
local follows = {
  change   = { new = true, processed = true, rejected = true, received = true, failed = true },
  process  = { new = true },
  reject   = { new = true },
  receive  = { processed = true },
  answer   = { received = true },
  cancel   = { new = true, processed = true, rejected = true, failed = true },
}

-- Changes the order's state, records the step and distributes the order.
local function step(ctx, order, action, new_state, note)
  local number = order.steps + 1
  ctx.store("orders", { order_id = order.order_id, state = new_state, steps = number })
  ctx.store("steps", { order_id = order.order_id, step = number, action = action, state = new_state,
                       node = ctx.author.node, account = ctx.author.account, note = note,
                       time = datetime(ctx.time) })
  ctx.distribute("orders", order.order_id, { tier = everyone, within_s = day_s })
end

-- Returns the order, if its state allows the action.
local function order_for(ctx, action, id)
  local order = ctx.get("orders", id)
  ctx.require(order, "no_such_order")
  ctx.require(follows[action][order.state], "wrong_state")
  return order
end

-- For tests: creates accounts of all levels. Level 1 acts next.
local function all_levels(t)
  t.as("clerk@branch", "level3")
  t.as("clerk@platform", "level2")
  t.as("clerk@hq", "level1", { "manager" })
end

return {
  contract = "orders", version = 1,
  tables = {
    orders = {
      label  = { en = "Orders", zh = "工单" },
      key    = { "order_id" },
      fields = { order_id = order_id, subject = text{max=200, min=1}, province = text{max=2, min=2},
                 quantity = optional(int64{min=1}), state = state, steps = int64{min=0},
                 started_by = text{max=64}, started = datetime },
      labels = { order_id = { zh = "工单号" }, subject = { zh = "主题" }, province = { zh = "省份" },
                 quantity = { zh = "数量" }, state = { zh = "状态" }, started = { zh = "发起时间" } },
      index  = { {"state"}, {"province", "state"} },
      read   = everyone,
    },
    steps = {
      key    = { "order_id", "step" },
      fields = { order_id = order_id, step = int64{min=1},
                 action = one_of{"start", "change", "process", "reject", "receive", "answer", "cancel"},
                 state = state, node = text{max=64}, account = text{max=64}, note = optional(note),
                 time = datetime },
      index  = { {"order_id"} },
      read   = everyone,
    },
  },
  actions = {
    start = {
      doc = "Level 1 starts an order.", may = { "level1" },
      params = { order_id = order_id, subject = text{max=200, min=1}, province = text{max=2, min=2},
                 quantity = optional(int64{min=1}), note = optional(note) },
      run = function(ctx, p)
        ctx.require(not ctx.get("orders", p.order_id), "order_exists")
        local order = { order_id = p.order_id, subject = p.subject, province = p.province,
                        quantity = p.quantity, state = "new", steps = 0,
                        started_by = ctx.author.node, started = datetime(ctx.time) }
        ctx.store("orders", order)
        step(ctx, order, "start", "new", p.note)
      end },
    change = {
      doc = "Level 1 changes an order, which then starts again.", may = { "level1" },
      params = { order_id = order_id, subject = optional(text{max=200, min=1}),
                 quantity = optional(int64{min=1}), note = note },
      run = function(ctx, p)
        local order = order_for(ctx, "change", p.order_id)
        ctx.store("orders", { order_id = p.order_id, subject = p.subject or order.subject,
                              quantity = p.quantity or order.quantity })
        step(ctx, order, "change", "new", p.note)
      end },
    process = {
      doc = "Level 2 has processed an order.", may = { "level2" },
      params = { order_id = order_id, note = note },
      run = function(ctx, p)
        step(ctx, order_for(ctx, "process", p.order_id), "process", "processed", p.note)
      end },
    reject = {
      doc = "Level 2 rejects an order, with a reason.", may = { "level2" },
      params = { order_id = order_id, note = note },
      run = function(ctx, p)
        step(ctx, order_for(ctx, "reject", p.order_id), "reject", "rejected", p.note)
      end },
    receive = {
      doc = "Level 3 has received an order.", may = { "level3" },
      params = { order_id = order_id, note = optional(note) },
      run = function(ctx, p)
        step(ctx, order_for(ctx, "receive", p.order_id), "receive", "received", p.note)
      end },
    answer = {
      doc = "Level 3 reports the result of an order.", may = { "level3" },
      params = { order_id = order_id, result = one_of{"done", "failed"}, note = note },
      run = function(ctx, p)
        step(ctx, order_for(ctx, "answer", p.order_id), "answer", p.result, p.note)
      end },
    cancel = {
      doc = "A manager of level 1 cancels an order.",
      may = { role("manager", "level1"), role("admin", "level1") },
      params = { order_id = order_id, note = note },
      run = function(ctx, p)
        step(ctx, order_for(ctx, "cancel", p.order_id), "cancel", "cancelled", p.note)
      end },
  },
  tests = {
    ["an order passes through three levels, and each step is distributed to all nodes"] = function(t)
      all_levels(t)
      t.run("start", { order_id = "A-1", subject = "200 SIM cards", province = "37", quantity = 200 })
      t.equal(t.get("orders", "A-1").state, "new")
      t.as("clerk@platform")
      t.run("process", { order_id = "A-1", note = "packed" })
      t.as("clerk@branch")
      t.run("receive", { order_id = "A-1" })
      t.run("answer", { order_id = "A-1", result = "done", note = "handed out" })
      local order = t.get("orders", "A-1")
      t.equal(order.state, "done")
      t.equal(order.started_by, "hq")
      local steps = t.find("steps", { order_id = "A-1" })
      t.equal(#steps, 4)
      t.equal(steps[2].note, "packed")
      t.equal(steps[4].account, "clerk")
      t.equal(steps[4].time, "2026-01-01T00:00:00.000000Z")
      for _, node in ipairs({ "hq", "platform", "branch" }) do
        local inbox = t.find("distribution.deliveries", { node = node })
        t.equal(#inbox, 4, node)
        t.equal(inbox[4].state, "pending")
        t.equal(inbox[3].state, "superseded") -- by the newer delivery
      end
    end,
    ["each step is allowed only to its level"] = function(t)
      all_levels(t)
      t.run("start", { order_id = "A-1", subject = "cards", province = "37" })
      t.refused("forbidden", "process", { order_id = "A-1", note = "by level 1" })
      t.as("new@hq")
      t.refused("forbidden", "cancel", { order_id = "A-1", note = "without the role" })
      t.as("clerk@platform")
      t.refused("forbidden", "start", { order_id = "A-2", subject = "cards", province = "37" })
      t.refused("forbidden", "receive", { order_id = "A-1" })
      t.equal(t.get("orders", "A-1").state, "new")
    end,
    ["steps are refused in the wrong state"] = function(t)
      all_levels(t)
      t.run("start", { order_id = "A-1", subject = "cards", province = "37" })
      t.refused("order_exists", "start", { order_id = "A-1", subject = "cards", province = "37" })
      t.refused("no_such_order", "cancel", { order_id = "A-2", note = "?" })
      t.as("clerk@branch")
      t.refused("wrong_state", "receive", { order_id = "A-1" })
      t.as("clerk@platform")
      t.run("process", { order_id = "A-1", note = "packed" })
      t.refused("wrong_state", "process", { order_id = "A-1", note = "again" })
      t.as("clerk@branch")
      t.refused("wrong_state", "answer", { order_id = "A-1", result = "done", note = "?" })
    end,
    ["a changed order starts again"] = function(t)
      all_levels(t)
      t.run("start", { order_id = "A-1", subject = "cards", province = "37", quantity = 200 })
      t.as("clerk@platform")
      t.run("reject", { order_id = "A-1", note = "only 100 in stock" })
      t.as("clerk@hq")
      t.run("change", { order_id = "A-1", quantity = 100, note = "half of it" })
      local order = t.get("orders", "A-1")
      t.equal(order.state, "new")
      t.equal(order.quantity, 100)
      t.equal(order.subject, "cards")
    end,
    ["a received order cannot be cancelled, and a completed one cannot be changed"] = function(t)
      all_levels(t)
      t.run("start", { order_id = "A-1", subject = "cards", province = "37" })
      t.as("clerk@platform")
      t.run("process", { order_id = "A-1", note = "packed" })
      t.as("clerk@branch")
      t.run("receive", { order_id = "A-1" })
      t.as("clerk@hq")
      t.refused("wrong_state", "cancel", { order_id = "A-1", note = "too late" })
      t.as("clerk@branch")
      t.run("answer", { order_id = "A-1", result = "done", note = "handed out" })
      t.as("clerk@hq")
      t.refused("wrong_state", "change", { order_id = "A-1", note = "too late" })
      t.refused("wrong_state", "cancel", { order_id = "A-1", note = "too late" })
    end,
  },
}
