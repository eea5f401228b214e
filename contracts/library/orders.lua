-- Orders that pass through three levels: "business A" of the patent. Level 1 starts an order for one
-- business platform of a province. A level 2 system processes it, the platform carries it out and
-- answers, and level 1 files the result, which settles the fee. No other platform or province reads
-- the order.

local own_platform = party_in("platform")
local readers = { "level1", "level2", party_in("province"), own_platform }
local managers = { role("manager", "level1"), role("admin", "level1") }
local day_s = 24 * 3600 -- deadline for delivery
local party = text{max=64, min=1}
local order_id = text{max=32, min=1}
local subject = text{max=200, min=1}
local quantity = optional(int64{min=1})
local fee = optional(decimal{scale=2, min="0.01", currency="CNY"})
local note = text{max=400, min=1}
local result = one_of{"done", "failed"}
local state = one_of{"new", "processed", "rejected", "received", "done", "failed", "filed", "cancelled"}

-- The states in which each action is allowed. Nothing follows "filed", so a fee is settled only once,
-- and its order is never deleted.
local follows = {
  change   = { new = true, processed = true, rejected = true, received = true, failed = true },
  process  = { new = true },
  reject   = { new = true },
  receive  = { processed = true },
  answer   = { received = true },
  file     = { done = true, failed = true },
  cancel   = { new = true, processed = true, rejected = true, failed = true },
  remove   = { cancelled = true },
}

local function key_of(order) return { order.province, order.platform, order.order_id } end

-- Adds the fields of an order's key to a row, or their types to the parameters of an action.
local function with_key(order, fields)
  fields.province, fields.platform, fields.order_id = order.province, order.platform, order.order_id
  return fields
end
local key_types = { province = party, platform = party, order_id = order_id }

-- The level 2 system that serves the platform now.
local function system_of(ctx, order)
  return ctx.require(ctx.get("routes", order.province, order.platform), "no_route").system
end

-- The order that the arguments `p` name, if the author may take the action now. Of level 1, only the
-- party that has started the order may act on it, because this party pays the fee.
local function order_for(ctx, action, p)
  local order = ctx.require(ctx.get("orders", key_of(p)), "no_such_order")
  ctx.require(ctx.author.tier ~= "level1" or ctx.author.party == order.started_by, "not_your_order")
  ctx.require(ctx.author.tier ~= "level2" or ctx.author.party == system_of(ctx, order), "not_your_order")
  ctx.require(follows[action][order.state], "wrong_state")
  return order
end

-- Stores `changes` in the order, records the step, and distributes the order. Platform and province
-- get deliveries only once level 2 has passed the order on.
local function step(ctx, order, action, changes, note)
  local parties = { order.started_by or changes.started_by, system_of(ctx, order) }
  if order.passed_on or changes.passed_on then
    parties[3] = order.province
    if order.platform ~= order.province then parties[4] = order.platform end
  end
  changes.steps = order.steps + 1
  ctx.store("orders", with_key(order, changes))
  ctx.store("steps", with_key(order, { step = changes.steps, action = action, state = changes.state,
                                       party = ctx.author.party, account = ctx.author.account,
                                       note = note, time = datetime(ctx.time) }))
  ctx.distribute("orders", key_of(order), { party = parties, within_s = day_s })
end

local function advance(ctx, action, p, changes)
  local order = order_for(ctx, action, p)
  step(ctx, order, action, changes, p.note)
  return order
end

local function route_labels(own)
  own.province, own.platform = { en = "Province", zh = "省份" }, { en = "Platform", zh = "业务平台" }
  return own
end

local function labels(own)
  own.order_id, own.state = { en = "Order number", zh = "工单号" }, { en = "State", zh = "状态" }
  for value, label in pairs{
    new      = { en = "New", zh = "新建" },        processed = { en = "Processed", zh = "已处理" },
    rejected = { en = "Rejected", zh = "已驳回" }, received  = { en = "Received", zh = "已接收" },
    done     = { en = "Done", zh = "已完成" },     failed    = { en = "Failed", zh = "已失败" },
    filed    = { en = "Filed", zh = "已归档" },    cancelled = { en = "Cancelled", zh = "已撤销" },
  } do
    own["state." .. value] = label
  end
  return route_labels(own)
end

-- For tests: the order A-1 of the platform mall, in the province sd.
local a1 = { province = "sd", platform = "mall", order_id = "A-1" }
local function noted(more)
  more = more or {}
  more.note = "a note"
  return with_key(a1, more)
end

-- For tests: takes steps of this order, each by its party.
local function take(t, ...)
  local authors = { process = "billing", reject = "billing", receive = "mall", answer = "mall" }
  for _, action in ipairs({ ... }) do
    t.as("clerk@" .. (authors[action] or "hq"))
    t.run(action, noted(action == "answer" and { result = "done" } or nil))
  end
end

-- For tests: creates the parties, and starts the order. Level 1 acts next.
local function started(t)
  for name, tier in pairs{ sd = "level3", mall = "level3", music = "level3", js = "level3",
                           billing = "level2", roaming = "level2", finance = "level1" } do
    t.as("clerk@" .. name, tier)
  end
  t.as("clerk@hq", "level1", { "manager" })
  t.call("settlement", "define_currency", { currency = "CNY", decimals = 2, limit = 1000 })
  t.call("settlement", "open_period", { period = "2026-11" })
  t.store("routes", { province = "sd", platform = "mall", system = "billing" })
  t.run("start", noted{ subject = "cards", quantity = 200, fee = "30.00" })
end

local function deliveries(t, ...)
  local counts = {}
  for i, name in ipairs({ ... }) do counts[i] = #t.find("distribution.deliveries", { party = name }) end
  return counts
end

local function balance(t, name)
  local account = t.get("settlement.accounts", "CNY", name)
  return account and account.balance or decimal(0)
end

return {
  contract = "orders", version = 1,
  refusals = {
    order_exists   = { en = "This order number exists already.", zh = "该工单号已存在。" },
    no_such_order  = { en = "The platform has no order with this number.", zh = "该业务平台没有这个工单号。" },
    no_route       = { en = "The province has no route to this platform.", zh = "该省份尚未设置到该业务平台的路由。" },
    not_your_order = { en = "Another system is responsible for this order.", zh = "该工单由其他系统负责。" },
    wrong_state    = { en = "The state of the order does not allow this.", zh = "工单的当前状态不允许此操作。" },
  },
  tables = {
    -- The platforms of each province, and the level 2 system that serves each. A province that carries
    -- out orders itself is its own platform.
    routes = {
      label  = { en = "Routes", zh = "工单路由" },
      key    = { "province", "platform" },
      fields = { province = party, platform = party, system = party },
      labels = route_labels{ system = { en = "Level 2 system", zh = "二级系统" } },
      read   = readers, store = { "level1" },
    },
    orders = {
      label  = { en = "Orders", zh = "工单" },
      key    = { "province", "platform", "order_id" },
      fields = { province = party, platform = party, order_id = order_id, subject = subject,
                 quantity = quantity, fee = fee, state = state, result = optional(result), passed_on = bool,
                 steps = int64{min=0}, started_by = party, started = datetime },
      labels = labels{ subject = { en = "Subject", zh = "主题" }, quantity = { en = "Quantity", zh = "数量" },
                       fee = { en = "Fee", zh = "费用" }, result = { en = "Result", zh = "结果" },
                       ["result.done"] = { en = "Done", zh = "完成" },
                       ["result.failed"] = { en = "Failed", zh = "失败" },
                       passed_on = { en = "Passed on", zh = "已下发" },
                       steps = { en = "Number of steps", zh = "步骤数" },
                       started_by = { en = "Started by", zh = "发起方" },
                       started = { en = "Started", zh = "发起时间" } },
      index  = { {"state"}, {"platform", "state"} },
      read   = readers,
    },
    steps = {
      label  = { en = "Steps", zh = "工单步骤" },
      key    = { "province", "platform", "order_id", "step" },
      fields = { province = party, platform = party, order_id = order_id, step = int64{min=1},
                 action = one_of{"start", "change", "process", "reject", "receive", "answer", "file", "cancel"},
                 state = state, party = party, account = text{max=64}, note = optional(note),
                 time = datetime },
      labels = labels{ step = { en = "Step", zh = "步骤" }, action = { en = "Action", zh = "操作" },
                       party = { en = "Party", zh = "参与方" }, account = { en = "Account", zh = "账号" },
                       note = { en = "Note", zh = "备注" }, time = { en = "Time", zh = "时间" },
                       ["action.start"] = { en = "Start", zh = "发起" },
                       ["action.change"] = { en = "Change", zh = "变更" },
                       ["action.process"] = { en = "Process", zh = "处理" },
                       ["action.reject"] = { en = "Reject", zh = "驳回" },
                       ["action.receive"] = { en = "Receive", zh = "接收" },
                       ["action.answer"] = { en = "Answer", zh = "回复" },
                       ["action.file"] = { en = "File", zh = "归档" },
                       ["action.cancel"] = { en = "Cancel", zh = "撤销" } },
      read   = readers,
    },
  },
  actions = {
    start = {
      label = { en = "Start", zh = "发起" },
      doc = "Level 1 starts an order for a platform.", may = { "level1" },
      params = with_key(key_types, { subject = subject, quantity = quantity, fee = fee, note = optional(note) }),
      run = function(ctx, p)
        ctx.require(not ctx.get("orders", key_of(p)), "order_exists")
        step(ctx, with_key(p, { steps = 0 }), "start",
             { subject = p.subject, quantity = p.quantity, fee = p.fee, state = "new", passed_on = false,
               started_by = ctx.author.party, started = datetime(ctx.time) }, p.note)
      end },
    change = {
      label = { en = "Change", zh = "变更" },
      doc = "Level 1 changes an order, which then starts again.", may = { "level1" },
      params = with_key(key_types, { subject = optional(subject), quantity = quantity, fee = fee, note = note }),
      run = function(ctx, p)
        advance(ctx, "change", p,
                { state = "new", subject = p.subject, quantity = p.quantity, fee = p.fee, result = none })
      end },
    process = {
      label = { en = "Process", zh = "处理" },
      doc = "Level 2 has processed an order, and passes it on to the platform.", may = { "level2" },
      params = with_key(key_types, { note = note }),
      run = function(ctx, p) advance(ctx, "process", p, { state = "processed", passed_on = true }) end },
    reject = {
      label = { en = "Reject", zh = "驳回" },
      doc = "Level 2 rejects an order, with a reason.", may = { "level2" },
      params = with_key(key_types, { note = note }),
      run = function(ctx, p) advance(ctx, "reject", p, { state = "rejected" }) end },
    receive = {
      label = { en = "Receive", zh = "接收" },
      doc = "The platform has received its order.", may = { own_platform },
      params = with_key(key_types, { note = optional(note) }),
      run = function(ctx, p) advance(ctx, "receive", p, { state = "received" }) end },
    answer = {
      label = { en = "Answer", zh = "回复" },
      doc = "The platform reports the result of its order.", may = { own_platform },
      params = with_key(key_types, { result = result, note = note }),
      run = function(ctx, p) advance(ctx, "answer", p, { state = p.result, result = p.result }) end },
    file = {
      label = { en = "File", zh = "归档" },
      doc = "Level 1 files the result, and owes the fee if the order is done. The order is then final.",
      may = { "level1" },
      params = with_key(key_types, { note = optional(note) }),
      run = function(ctx, p)
        local order = advance(ctx, "file", p, { state = "filed" })
        if order.fee and order.result == "done" then
          ctx.settle{ from = order.started_by, to = order.platform, amount = order.fee, currency = "CNY",
                      reference = order.order_id }
        end
      end },
    cancel = {
      label = { en = "Cancel", zh = "撤销" },
      doc = "A manager of level 1 cancels an order.", may = managers,
      params = with_key(key_types, { note = note }),
      run = function(ctx, p) advance(ctx, "cancel", p, { state = "cancelled" }) end },
    remove = {
      label = { en = "Delete", zh = "删除" },
      doc = "A manager of level 1 deletes a cancelled order and its steps. The history keeps them.", may = managers,
      params = key_types,
      run = function(ctx, p)
        for number = 1, order_for(ctx, "remove", p).steps do
          ctx.delete("steps", p.province, p.platform, p.order_id, number)
        end
        ctx.delete("orders", key_of(p))
      end },
  },
  tests = {
    ["an order passes through three levels, which all see the same"] = function(t)
      started(t)
      t.equal(deliveries(t, "hq", "billing", "sd", "mall"), { 1, 1, 0, 0 })
      take(t, "process", "receive", "answer", "file")
      t.equal(deliveries(t, "hq", "billing", "sd", "mall"), { 5, 5, 4, 4 })
      for _, name in ipairs({ "hq", "billing", "sd", "mall" }) do
        t.as("clerk@" .. name)
        t.equal(t.visible("orders", key_of(a1)),
                with_key(a1, { subject = "cards", quantity = 200, fee = decimal("30.00"), state = "filed",
                               result = "done", passed_on = true, steps = 5, started_by = "hq",
                               started = "2026-01-01T00:00:00.000000Z" }), name)
      end
    end,
    ["no other platform or province reads or answers an order"] = function(t)
      started(t)
      take(t, "process")
      for _, name in ipairs({ "music", "js" }) do
        t.as("clerk@" .. name)
        t.equal(t.visible("orders", key_of(a1)), nil)
        t.equal(t.visible("steps", { "sd", "mall", "A-1", 1 }), nil)
        t.refused("forbidden", "receive", noted())
        t.refused("forbidden", "answer", noted{ result = "failed" })
      end
      t.equal(deliveries(t, "music", "js", "roaming", "finance"), { 0, 0, 0, 0 })
    end,
    ["each step is allowed only to its party"] = function(t)
      started(t)
      t.refused("forbidden", "process", noted())
      t.as("new@hq")
      t.refused("forbidden", "cancel", noted())
      t.refused("forbidden", "remove", with_key(a1, {}))
      t.as("clerk@finance")
      t.refused("not_your_order", "change", noted{ fee = "999.00" })
      t.as("clerk@roaming")
      t.refused("not_your_order", "process", noted())
      for _, name in ipairs({ "billing", "sd", "mall" }) do
        t.as("clerk@" .. name)
        t.refused("forbidden", "start", noted{ subject = "cards" })
        t.refused("forbidden", "file", noted())
        t.refused("forbidden", "store", { table = "routes", row = { province = "sd", platform = "mall", system = name } })
      end
      take(t, "process")
      t.as("clerk@sd")
      t.refused("forbidden", "receive", noted())
    end,
    ["an order follows the route of its platform"] = function(t)
      started(t)
      t.refused("no_route", "start", { province = "js", platform = "mall", order_id = "A-2", subject = "cards" })
      t.store("routes", { province = "sd", platform = "mall", system = "roaming" })
      t.as("clerk@roaming")
      t.run("process", noted())
      t.equal(t.get("steps", "sd", "mall", "A-1", 2).party, "roaming")
    end,
    ["steps are refused in the wrong state"] = function(t)
      started(t)
      t.refused("order_exists", "start", noted{ subject = "cards" })
      t.refused("wrong_state", "file", noted())
      t.as("clerk@mall")
      t.refused("wrong_state", "receive", noted())
      take(t, "process")
      t.refused("wrong_state", "process", noted())
      take(t, "receive")
      t.as("clerk@hq")
      t.refused("wrong_state", "cancel", noted())
    end,
    ["filing settles the fee once, and is final"] = function(t)
      started(t)
      take(t, "process", "receive", "answer")
      t.as("clerk@hq") -- only level 1 reads all balances
      t.equal(balance(t, "mall"), decimal(0))
      take(t, "file")
      for _, action in ipairs({ "change", "cancel", "file" }) do t.refused("wrong_state", action, noted()) end
      t.refused("wrong_state", "remove", with_key(a1, {}))
      t.equal({ balance(t, "hq"), balance(t, "mall") }, { decimal("-30.0000"), decimal("30.0000") })
    end,
    ["a failed order is filed without its fee"] = function(t)
      started(t)
      take(t, "process", "receive")
      t.run("answer", noted{ result = "failed" })
      take(t, "file")
      t.equal(balance(t, "mall"), decimal(0))
    end,
    ["a changed order starts again, and its platform is told"] = function(t)
      started(t)
      take(t, "process", "receive")
      t.run("answer", noted{ result = "failed" })
      t.as("clerk@hq")
      t.run("change", noted{ quantity = 100, fee = "15.00" })
      local order = t.get("orders", key_of(a1))
      t.equal({ order.state, order.quantity, order.subject, order.result }, { "new", 100, "cards" })
      t.equal(deliveries(t, "mall"), { 4 })
      take(t, "process", "receive", "answer", "file")
      t.equal(balance(t, "mall"), decimal(15))
    end,
    ["a rejected order is not delivered to its platform"] = function(t)
      started(t)
      take(t, "reject", "cancel")
      t.equal(deliveries(t, "sd", "mall"), { 0, 0 })
    end,
    ["a cancelled order is deleted with its steps, and its number is free again"] = function(t)
      started(t)
      take(t, "process", "cancel")
      t.run("remove", with_key(a1, {}))
      t.equal(t.find("steps", a1), {})
      t.refused("no_such_order", "remove", with_key(a1, {}))
      t.run("start", noted{ subject = "routers", fee = "7.00" })
      take(t, "process", "receive", "answer", "file")
      t.equal({ #t.find("steps", a1), balance(t, "mall") }, { 5, decimal("7.0000") })
    end,
  },
}
