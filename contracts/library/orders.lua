-- Orders that pass through three levels. Level 1 starts an order for one province, the level 2 node
-- that serves this province processes it, the province carries it out and answers, and level 1 files
-- the result. No other province sees the order or gets a delivery. See CONTRACTS.md.

local own = party_in("province") -- the field names the province's node
local readers = { "level1", "level2", own }
local day_s = 24 * 3600 -- deadline for delivery
local node = text{max=64, min=1}
local order_id = text{max=32, min=1}
local subject = text{max=200, min=1}
local quantity = optional(int64{min=1})
local note = text{max=400, min=1}
local result = one_of{"done", "failed"}
local state = one_of{"new", "processed", "rejected", "received", "done", "failed", "filed", "cancelled"}

-- The states in which each action is allowed.
local follows = {
  change   = { new = true, processed = true, rejected = true, received = true, failed = true },
  process  = { new = true },
  reject   = { new = true },
  receive  = { processed = true },
  answer   = { received = true },
  file     = { done = true, failed = true },
  cancel   = { new = true, processed = true, rejected = true, failed = true },
}

-- The level 2 node that serves the province now.
local function platform_of(ctx, province)
  return ctx.require(ctx.get("routes", province), "no_route").platform
end

-- Stores `changes` in the order, records the step, and distributes the order to its parties: the
-- node that has started it, the platform, and the province once level 2 has passed the order on.
local function step(ctx, order, action, changes, note)
  local parties = { order.started_by or changes.started_by, platform_of(ctx, order.province) }
  if order.passed_on or changes.passed_on then parties[3] = order.province end
  changes.province, changes.order_id, changes.steps = order.province, order.order_id, order.steps + 1
  ctx.store("orders", changes)
  ctx.store("steps", { province = order.province, order_id = order.order_id, step = changes.steps,
                       action = action, state = changes.state, node = ctx.author.party,
                       account = ctx.author.account, note = note, time = datetime(ctx.time) })
  ctx.distribute("orders", { order.province, order.order_id }, { party = parties, within_s = day_s })
end

-- Takes a step of the order that the arguments `p` name, if its state allows the action.
local function advance(ctx, action, p, changes)
  local order = ctx.require(ctx.get("orders", p.province, p.order_id), "no_such_order")
  ctx.require(follows[action][order.state], "wrong_state")
  step(ctx, order, action, changes, p.note)
end

local function require_platform(ctx, province)
  ctx.require(ctx.author.party == platform_of(ctx, province), "not_the_platform")
end

-- For tests: the arguments for the order A-1 of a province.
local function order_of(province, more)
  local arguments = more or {}
  arguments.province, arguments.order_id = province, "A-1"
  return arguments
end

-- For tests: creates accounts of all levels, and starts an order for sd. Level 1 acts next.
local function started(t)
  t.as("clerk@sd", "level3")
  t.as("clerk@js", "level3")
  t.as("clerk@north", "level2")
  t.as("clerk@south", "level2")
  t.as("clerk@hq", "level1", { "manager" })
  t.store("routes", { province = "sd", platform = "north" })
  t.store("routes", { province = "js", platform = "south" })
  t.run("start", order_of("sd", { subject = "cards", quantity = 200 }))
end

local function deliveries_to(t, recipient) return t.find("distribution.deliveries", { party = recipient }) end

return {
  contract = "orders", version = 1,
  refusals = {
    order_exists     = { en = "This order number exists already.", zh = "该工单号已存在。" },
    no_such_order    = { en = "The province has no order with this number.", zh = "该省份没有这个工单号。" },
    no_route         = { en = "The province has no route yet.", zh = "该省份尚未设置工单路由。" },
    not_the_platform = { en = "Another platform serves this province.", zh = "该省份由其他二级平台负责。" },
    wrong_state      = { en = "The state of the order does not allow this.", zh = "工单的当前状态不允许此操作。" },
  },
  tables = {
    routes = {
      label  = { en = "Routes", zh = "工单路由" },
      key    = { "province" },
      fields = { province = node, platform = node },
      labels = { province = { zh = "省份" }, platform = { zh = "二级平台" } },
      read   = readers, store = { "level1" },
    },
    orders = {
      label  = { en = "Orders", zh = "工单" },
      key    = { "province", "order_id" },
      fields = { province = node, order_id = order_id, subject = subject, quantity = quantity,
                 state = state, result = optional(result), passed_on = bool, steps = int64{min=0},
                 started_by = node, started = datetime },
      labels = { order_id = { zh = "工单号" }, subject = { zh = "主题" }, province = { zh = "省份" },
                 quantity = { zh = "数量" }, state = { zh = "状态" }, result = { zh = "结果" },
                 passed_on = { zh = "已下发" }, steps = { zh = "步骤数" }, started_by = { zh = "发起节点" },
                 started = { zh = "发起时间" }, ["result.done"] = { zh = "完成" }, ["result.failed"] = { zh = "失败" },
                 ["state.new"] = { zh = "新建" }, ["state.processed"] = { zh = "已处理" },
                 ["state.rejected"] = { zh = "已驳回" }, ["state.received"] = { zh = "已接收" },
                 ["state.done"] = { zh = "已完成" }, ["state.failed"] = { zh = "已失败" },
                 ["state.filed"] = { zh = "已归档" }, ["state.cancelled"] = { zh = "已撤销" } },
      index  = { {"state"}, {"province", "state"} },
      read   = readers,
    },
    steps = {
      label  = { en = "Steps", zh = "工单步骤" },
      key    = { "province", "order_id", "step" },
      fields = { province = node, order_id = order_id, step = int64{min=1},
                 action = one_of{"start", "change", "process", "reject", "receive", "answer", "file", "cancel"},
                 state = state, node = node, account = text{max=64}, note = optional(note),
                 time = datetime },
      labels = { province = { zh = "省份" }, order_id = { zh = "工单号" }, step = { zh = "步骤" },
                 action = { zh = "操作" }, state = { zh = "状态" }, node = { zh = "节点" },
                 account = { zh = "账号" }, note = { zh = "备注" }, time = { zh = "时间" },
                 ["action.start"] = { zh = "发起" }, ["action.change"] = { zh = "变更" },
                 ["action.process"] = { zh = "处理" }, ["action.reject"] = { zh = "驳回" },
                 ["action.receive"] = { zh = "接收" }, ["action.answer"] = { zh = "回复" },
                 ["action.file"] = { zh = "归档" }, ["action.cancel"] = { zh = "撤销" },
                 ["state.new"] = { zh = "新建" }, ["state.processed"] = { zh = "已处理" },
                 ["state.rejected"] = { zh = "已驳回" }, ["state.received"] = { zh = "已接收" },
                 ["state.done"] = { zh = "已完成" }, ["state.failed"] = { zh = "已失败" },
                 ["state.filed"] = { zh = "已归档" }, ["state.cancelled"] = { zh = "已撤销" } },
      read   = readers,
    },
  },
  actions = {
    start = {
      label = { en = "Start", zh = "发起" },
      doc = "Level 1 starts an order for a province.", may = { "level1" },
      params = { province = node, order_id = order_id, subject = subject, quantity = quantity,
                 note = optional(note) },
      run = function(ctx, p)
        ctx.require(not ctx.get("orders", p.province, p.order_id), "order_exists")
        step(ctx, { province = p.province, order_id = p.order_id, steps = 0 }, "start",
             { subject = p.subject, quantity = p.quantity, state = "new", passed_on = false,
               started_by = ctx.author.party, started = datetime(ctx.time) }, p.note)
      end },
    change = {
      label = { en = "Change", zh = "变更" },
      doc = "Level 1 changes an order, which then starts again.", may = { "level1" },
      params = { province = node, order_id = order_id, subject = optional(subject), quantity = quantity,
                 note = note },
      run = function(ctx, p)
        advance(ctx, "change", p, { state = "new", subject = p.subject, quantity = p.quantity, result = none })
      end },
    process = {
      label = { en = "Process", zh = "处理" },
      doc = "Level 2 has processed an order, and passes it on to the province.", may = { "level2" },
      params = { province = node, order_id = order_id, note = note },
      run = function(ctx, p)
        require_platform(ctx, p.province)
        advance(ctx, "process", p, { state = "processed", passed_on = true })
      end },
    reject = {
      label = { en = "Reject", zh = "驳回" },
      doc = "Level 2 rejects an order, with a reason.", may = { "level2" },
      params = { province = node, order_id = order_id, note = note },
      run = function(ctx, p)
        require_platform(ctx, p.province)
        advance(ctx, "reject", p, { state = "rejected" })
      end },
    receive = {
      label = { en = "Receive", zh = "接收" },
      doc = "The province has received its order.", may = { own },
      params = { province = node, order_id = order_id, note = optional(note) },
      run = function(ctx, p) advance(ctx, "receive", p, { state = "received" }) end },
    answer = {
      label = { en = "Answer", zh = "回复" },
      doc = "The province reports the result of its order.", may = { own },
      params = { province = node, order_id = order_id, result = result, note = note },
      run = function(ctx, p) advance(ctx, "answer", p, { state = p.result, result = p.result }) end },
    file = {
      label = { en = "File", zh = "归档" },
      doc = "Level 1 files the result. The order is then final.", may = { "level1" },
      params = { province = node, order_id = order_id, note = optional(note) },
      run = function(ctx, p) advance(ctx, "file", p, { state = "filed" }) end },
    cancel = {
      label = { en = "Cancel", zh = "撤销" },
      doc = "A manager of level 1 cancels an order.",
      may = { role("manager", "level1"), role("admin", "level1") },
      params = { province = node, order_id = order_id, note = note },
      run = function(ctx, p) advance(ctx, "cancel", p, { state = "cancelled" }) end },
  },
  tests = {
    ["each of 31 provinces gets, answers and sees only its own order"] = function(t)
      local provinces = {}
      for i = 1, 31 do
        provinces[i] = "p" .. i
        t.as("clerk@p" .. i, "level3")
      end
      t.as("clerk@platform", "level2")
      for i, province in ipairs(provinces) do
        local neighbour = "clerk@" .. provinces[i % #provinces + 1]
        t.as("clerk@hq", "level1")
        t.store("routes", { province = province, platform = "platform" })
        t.run("start", order_of(province, { subject = "SIM cards", quantity = i }))
        t.equal(#deliveries_to(t, province), 0, "before level 2 has passed it on")
        t.as("clerk@platform")
        t.run("process", order_of(province, { note = "packed" }))
        t.as(neighbour)
        t.refused("forbidden", "receive", order_of(province))
        t.as("clerk@" .. province)
        t.run("receive", order_of(province))
        t.as(neighbour)
        t.refused("forbidden", "answer", order_of(province, { result = "failed", note = "not mine" }))
        t.equal(t.visible("orders", { province, "A-1" }), nil)
        t.equal(t.visible("steps", { province, "A-1", 1 }), nil)
        t.as("clerk@" .. province)
        t.run("answer", order_of(province, { result = "done", note = "handed out" }))
        t.as("clerk@hq")
        t.run("file", order_of(province))
        for _, party in ipairs({ "hq", "platform", province }) do
          t.as("clerk@" .. party)
          t.equal(t.visible("orders", { province, "A-1" }),
                  { province = province, order_id = "A-1", subject = "SIM cards", quantity = i, state = "filed",
                    result = "done", passed_on = true, steps = 5, started_by = "hq",
                    started = "2026-01-01T00:00:00.000000Z" }, party)
        end
      end
      for _, province in ipairs(provinces) do
        local inbox = deliveries_to(t, province)
        t.equal(#inbox, 4, province)
        t.equal(inbox[3].state, "superseded") -- by the newer delivery
        t.equal(inbox[4].state, "open")
      end
      t.equal(#deliveries_to(t, "hq"), 5 * #provinces)
      t.equal(#deliveries_to(t, "platform"), 5 * #provinces)
    end,
    ["another node of level 1 reads an order, but gets no delivery"] = function(t)
      t.as("clerk@billing", "level1")
      started(t)
      t.as("clerk@billing")
      t.run("change", order_of("sd", { quantity = 100, note = "half of it" }))
      t.equal(t.visible("orders", { "sd", "A-1" }).started_by, "hq")
      t.equal({ #deliveries_to(t, "billing"), #deliveries_to(t, "hq") }, { 0, 2 })
    end,
    ["each step is allowed only to its level"] = function(t)
      started(t)
      t.refused("forbidden", "process", order_of("sd", { note = "by level 1" }))
      t.refused("forbidden", "receive", order_of("sd"))
      t.as("new@hq")
      t.refused("forbidden", "cancel", order_of("sd", { note = "without the role" }))
      for _, other in ipairs({ "clerk@north", "clerk@sd" }) do
        t.as(other)
        t.refused("forbidden", "start", order_of("js", { subject = "cards" }))
        t.refused("forbidden", "file", order_of("sd"))
        t.refused("forbidden", "store", { table = "routes", row = { province = "sd", platform = "south" } })
      end
      t.equal(t.get("orders", "sd", "A-1").state, "new")
    end,
    ["an order follows the route of its province"] = function(t)
      started(t)
      t.refused("no_route", "start", order_of("gd", { subject = "cards" }))
      t.equal(#deliveries_to(t, "south"), 0)
      t.as("clerk@south")
      t.refused("not_the_platform", "process", order_of("sd", { note = "packed" }))
      t.refused("not_the_platform", "reject", order_of("sd", { note = "no stock" }))
      t.as("clerk@hq")
      t.store("routes", { province = "sd", platform = "south" })
      t.as("clerk@south")
      t.run("process", order_of("sd", { note = "packed" }))
      local second = t.find("steps", { province = "sd", order_id = "A-1" })[2]
      t.equal({ second.node, second.account, second.note }, { "south", "clerk", "packed" })
    end,
    ["steps are refused in the wrong state"] = function(t)
      started(t)
      t.refused("order_exists", "start", order_of("sd", { subject = "cards" }))
      t.refused("no_such_order", "cancel", order_of("js", { note = "?" }))
      t.refused("wrong_state", "file", order_of("sd"))
      t.as("clerk@sd")
      t.refused("wrong_state", "receive", order_of("sd"))
      t.as("clerk@north")
      t.run("process", order_of("sd", { note = "packed" }))
      t.refused("wrong_state", "process", order_of("sd", { note = "again" }))
      t.as("clerk@sd")
      t.refused("wrong_state", "answer", order_of("sd", { result = "done", note = "?" }))
    end,
    ["a changed order starts again, and its province is told"] = function(t)
      started(t)
      t.as("clerk@north")
      t.run("process", order_of("sd", { note = "packed" }))
      t.as("clerk@sd")
      t.run("receive", order_of("sd"))
      t.run("answer", order_of("sd", { result = "failed", note = "room for only 100" }))
      t.as("clerk@hq")
      t.run("change", order_of("sd", { quantity = 100, note = "half of it" }))
      local order = t.get("orders", "sd", "A-1")
      t.equal({ order.state, order.quantity, order.subject }, { "new", 100, "cards" })
      t.equal(order.result, nil)
      t.equal(#deliveries_to(t, "sd"), 4)
    end,
    ["a rejected order never reaches its province"] = function(t)
      started(t)
      t.as("clerk@north")
      t.run("reject", order_of("sd", { note = "none in stock" }))
      t.as("clerk@hq")
      t.run("cancel", order_of("sd", { note = "then not" }))
      t.equal(#deliveries_to(t, "sd"), 0)
    end,
    ["a received order cannot be cancelled, and a filed one is final"] = function(t)
      started(t)
      t.as("clerk@north")
      t.run("process", order_of("sd", { note = "packed" }))
      t.as("clerk@sd")
      t.run("receive", order_of("sd"))
      t.as("clerk@hq")
      t.refused("wrong_state", "cancel", order_of("sd", { note = "too late" }))
      t.as("clerk@sd")
      t.run("answer", order_of("sd", { result = "failed", note = "lost" }))
      t.as("clerk@hq")
      t.run("file", order_of("sd"))
      t.equal(t.get("orders", "sd", "A-1").result, "failed")
      for _, action in ipairs({ "change", "cancel", "file" }) do
        t.refused("wrong_state", action, order_of("sd", { note = "too late" }))
      end
    end,
  },
}
