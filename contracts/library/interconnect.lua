-- Interconnect settlement between provinces: prices usage records and settles them. See
-- CONTRACTS.md.

local everyone = { "level1", "level2", "level3", "service" }
local province = text{max=2, min=2}
local service = one_of{"voice", "message", "data"}
local month = text{max=7, min=7}  -- 2026-11; the settlement period has the same name
local record_id = text{max=32, min=1}
local max_at_once = 200
local usage_record = { record_id = record_id, day = date, from_province = province, to_province = province,
                       service = service, quantity = int64{min=1, max=1000000000} }

-- The latest tariff that started on or before the day, or nil.
local function tariff_on(ctx, of, when)
  local found
  for _, each in ipairs(ctx.find("tariffs", { service = of })) do
    if each.from_day <= when then found = each end
  end
  return found
end

local function company_of(ctx, code)
  local company = ctx.get("companies", code)
  ctx.require(company, "no_company")
  return company
end

-- Stores a record. The mesh refuses to change a settled one, unless its entry is disputed. Then the
-- record becomes a correction.
local function store_record(ctx, p)
  company_of(ctx, p.from_province)
  company_of(ctx, p.to_province)
  ctx.require(p.from_province ~= p.to_province, "same_province")
  local before = ctx.get("usage", p.record_id)
  local again = before and (before.state == "settled" or before.state == "corrected")
  ctx.store("usage", { record_id = p.record_id, day = p.day, month = p.day:sub(1, 7),
                       from_province = p.from_province, to_province = p.to_province,
                       service = p.service, quantity = p.quantity, problem = none,
                       state = again and "corrected" or "reported" })
end

-- Computes the amount that the sender's node owes the carrier's node. Returns nil and the reason if
-- that is not possible.
local function price_of(ctx, record)
  local payer = ctx.get("companies", record.from_province)
  local payee = ctx.get("companies", record.to_province)
  if not payer or not payee then return nil, "no_company" end
  local tariff = tariff_on(ctx, record.service, record.day)
  if not tariff then return nil, "no_tariff" end
  local amount = (record.quantity * tariff.price):round(2, "half_up")
  return { amount = amount, payer = payer.node, payee = payee.node,
           own = payer.node == payee.node or amount <= decimal("0.00", 2) }
end

-- Settles a record in the period of its month. With `if_covered`, it returns false instead of refusing
-- an amount beyond the payer's limit.
local function settle(ctx, record, price, if_covered)
  ctx.store("usage", { record_id = record.record_id, amount = price.amount, payer = price.payer,
                       payee = price.payee, problem = none,
                       state = price.own and "internal" or "settled" })
  return price.own or ctx.settle{
    from = price.payer, to = price.payee, amount = price.amount, currency = "CNY", period = record.month,
    reference = record.service .. " " .. record.from_province .. " to " .. record.to_province,
    table = "usage", key = record.record_id, if_covered = if_covered }
end

-- Why the settlement would be refused, or nil.
local function failed_precondition(price, period, currency)
  if price.own then return nil end
  if not period or period.state ~= "open" then return "no_open_period" end
  if not currency then return "no_currency" end
end

-- Excludes the record from `rate_next`, so that others can be settled.
local function set_aside(ctx, record_id, problem)
  ctx.store("usage", { record_id = record_id, state = "set_aside", problem = problem,
                       amount = none, payer = none, payee = none })
end

local function may_be_rated(record)
  return record.state == "reported" or record.state == "corrected" or record.state == "set_aside"
end

local function with_service(labels)
  labels.service = { en = "Service", zh = "业务类型" }
  labels["service.voice"] = { en = "Voice", zh = "语音" }
  labels["service.message"] = { en = "Message", zh = "短信" }
  labels["service.data"] = { en = "Data", zh = "流量" }
  return labels
end
local count_label = { count = { en = "Number of records", zh = "话单条数" } }

-- For tests: opens November 2026. Beijing and Tianjin belong to hq, Shandong to coop.
local function november(t)
  t.as("clerk@coop", "level2")
  t.as("clerk@hq", "level1")
  t.call("settlement", "define_currency", { currency = "CNY", decimals = 2, limit = 1000 })
  t.call("settlement", "open_period", { period = "2026-11" })
  t.store("companies", { province = "11", name = "Beijing", node = "hq" })
  t.store("companies", { province = "12", name = "Tianjin", node = "hq" })
  t.store("companies", { province = "37", name = "Shandong", node = "coop" })
  t.store("tariffs", { service = "voice", from_day = "2026-01-01", unit = "minute",
                       price = "0.0600" })
  t.store("tariffs", { service = "voice", from_day = "2026-11-15", unit = "minute",
                       price = "0.0550" })
end

local function record(x)
  return { record_id = x.record_id, day = x.day or "2026-11-05",
           from_province = x.from_province or "11", to_province = x.to_province or "37",
           service = x.service or "voice", quantity = x.quantity or 1000 }
end

local function balance(t, node) return t.get("settlement.accounts", "CNY", node).balance end

return {
  contract = "interconnect", version = 1,
  refusals = {
    no_company      = { en = "No company is entered for this province.", zh = "该省份尚未登记公司。" },
    same_province   = { en = "The two provinces must differ.", zh = "两个省份不能相同。" },
    not_the_carrier = { en = "Only the carrier can report this record.", zh = "只有承载方可以上报该话单。" },
    no_such_record  = { en = "There is no record with this ID.", zh = "没有这个话单编号。" },
    not_reported    = { en = "The record does not wait to be priced.", zh = "该话单不在待批价状态。" },
    no_tariff       = { en = "No tariff applies on this day.", zh = "该日期没有适用的资费。" },
  },
  tables = {
    companies = { -- the node responsible for each province
      label  = { en = "Companies", zh = "省公司" },
      key    = { "province" },
      fields = { province = province, name = text{max=64, min=1}, node = text{max=64, min=1} },
      labels = { province = { en = "Province code", zh = "省份代码" }, name = { en = "Name", zh = "名称" },
                 node = { en = "Node", zh = "所属节点" } },
      read   = everyone, store = { "level1" },
    },
    tariffs = {
      label  = { en = "Tariffs", zh = "结算资费" },
      key    = { "service", "from_day" },
      fields = { service = service, from_day = date, unit = text{max=16},
                 price = decimal{scale=4, min=0, max=100000, currency="CNY"} },
      labels = with_service{ from_day = { en = "Valid from", zh = "生效日期" },
                             unit = { en = "Unit", zh = "计费单位" }, price = { en = "Unit price", zh = "单价" } },
      read   = everyone, store = { "level1" }, distribute = { "level1" },
    },
    usage = {
      label  = { en = "Usage records", zh = "话单" },
      key    = { "record_id" },
      fields = { record_id = record_id, day = date, month = month, from_province = province,
                 to_province = province, service = service,
                 quantity = int64{min=1, max=1000000000},
                 state = one_of{"reported", "settled", "internal", "corrected", "set_aside"},
                 problem = optional(text{max=64}), -- why the record was set aside
                 amount = optional(decimal{scale=2, min=0, currency="CNY"}),
                 payer = optional(text{max=64}), payee = optional(text{max=64}) },
      labels = with_service{
        record_id = { en = "Record ID", zh = "话单编号" }, day = { en = "Day", zh = "日期" },
        month = { en = "Month", zh = "账期" }, from_province = { en = "From province", zh = "发起省" },
        to_province = { en = "To province", zh = "承载省" }, quantity = { en = "Quantity", zh = "用量" },
        state = { en = "State", zh = "状态" }, ["state.reported"] = { en = "Reported", zh = "已上报" },
        ["state.settled"] = { en = "Settled", zh = "已结算" },
        ["state.internal"] = { en = "Nothing owed", zh = "无需结算" },
        ["state.corrected"] = { en = "Corrected", zh = "已更正" },
        ["state.set_aside"] = { en = "Set aside", zh = "已挂起" }, problem = { en = "Problem", zh = "挂起原因" },
        amount = { en = "Amount", zh = "金额" }, payer = { en = "Payer", zh = "付款方" },
        payee = { en = "Payee", zh = "收款方" } },
      index  = { {"state", "month"}, {"from_province", "to_province"} },
      read   = everyone, settles = true,
    },
  },
  actions = {
    report = {
      label = { en = "Report", zh = "上报话单" },
      doc = "The carrier reports a usage record, or corrects one that is not settled or is disputed.",
      may = everyone, params = usage_record,
      run = function(ctx, p)
        ctx.require(ctx.author.party == company_of(ctx, p.to_province).node, "not_the_carrier")
        local before = ctx.get("usage", p.record_id)
        ctx.require(not before or ctx.author.party == company_of(ctx, before.to_province).node,
                    "not_the_carrier")
        store_record(ctx, p)
      end },
    collect = {
      label = { en = "Enter for a carrier", zh = "代录话单" },
      doc = "Level 1 enters a usage record for the carrier that it was collected from.",
      may = { "level1" }, params = usage_record, run = store_record },
    rate = {
      label = { en = "Price and settle", zh = "批价结算" },
      doc = "Prices and settles one record, including corrections and records that were set aside.",
      may = everyone, params = { record_id = record_id },
      run = function(ctx, p)
        local record = ctx.require(ctx.get("usage", p.record_id), "no_such_record")
        ctx.require(may_be_rated(record), "not_reported")
        local price, problem = price_of(ctx, record)
        if not price then ctx.require(false, problem) end
        settle(ctx, record, price)
      end },
    rate_next = {
      label = { en = "Price and settle many", zh = "批量批价结算" }, labels = count_label,
      doc = "Prices and settles reported records of a month. Records with a problem are set aside.",
      may = everyone,
      params = { month = month, count = int64{min=1, max=max_at_once} },
      run = function(ctx, p)
        local period = ctx.get("settlement.periods", p.month)
        local currency = ctx.get("settlement.currencies", "CNY")
        local waiting = ctx.find("usage", { state = "reported", month = p.month }, { limit = p.count })
        for _, record in ipairs(waiting) do
          local price, problem = price_of(ctx, record)
          problem = problem or failed_precondition(price, period, currency)
          if not problem and not settle(ctx, record, price, true) then problem = "limit_exceeded" end
          if problem then set_aside(ctx, record.record_id, problem) end
        end
        return #waiting
      end },
    set_aside = {
      label = { en = "Set aside", zh = "挂起" },
      doc = "Level 1 sets a record aside that blocks rate_next.",
      may = { "level1" }, params = { record_id = record_id, problem = text{max=64, min=1} },
      run = function(ctx, p)
        local record = ctx.require(ctx.get("usage", p.record_id), "no_such_record")
        ctx.require(record.state == "reported", "not_reported")
        set_aside(ctx, p.record_id, p.problem)
      end },
    take_up = {
      label = { en = "Take up again", zh = "解除挂起" }, labels = count_label,
      doc = "Returns records of a month that were set aside to rate_next.",
      may = everyone, params = { month = month, count = int64{min=1, max=max_at_once} },
      run = function(ctx, p)
        local aside = ctx.find("usage", { state = "set_aside", month = p.month }, { limit = p.count })
        for _, record in ipairs(aside) do
          ctx.store("usage", { record_id = record.record_id, state = "reported", problem = none })
        end
        return #aside
      end },
  },
  tests = {
    ["a record is priced by its day and settled in its month"] = function(t)
      november(t)
      t.run("collect", record{ record_id = "U1", day = "2026-11-14" })
      t.run("collect", record{ record_id = "U2", day = "2026-11-15" })
      t.run("rate", { record_id = "U1" })
      t.run("rate", { record_id = "U2" })
      t.equal(t.get("usage", "U1").amount, decimal("60.00", 2))
      t.equal(t.get("usage", "U2").amount, decimal("55.00", 2))
      t.equal(t.get("usage", "U2").state, "settled")
      t.equal(balance(t, "hq"), decimal("-115", 4))
      t.equal(balance(t, "coop"), decimal("115", 4))
      t.equal(t.get("settlement.entries", "CNY", "hq", 1).period, "2026-11")
    end,
    ["half a cent is rounded up"] = function(t)
      november(t)
      t.run("collect", record{ record_id = "U1", day = "2026-11-20", quantity = 1 })
      t.run("rate", { record_id = "U1" })
      t.equal(t.get("usage", "U1").amount, decimal("0.06", 2))
    end,
    ["nothing is owed between two provinces of one node"] = function(t)
      november(t)
      t.run("collect", record{ record_id = "U1", to_province = "12" })
      t.run("rate", { record_id = "U1" })
      t.equal(t.get("usage", "U1").state, "internal")
      t.equal(t.get("settlement.accounts", "CNY", "hq"), nil)
    end,
    ["a settled record cannot be changed or rated twice"] = function(t)
      november(t)
      t.run("collect", record{ record_id = "U1" })
      t.run("collect", record{ record_id = "U1", quantity = 500 }) -- not settled yet
      t.run("rate", { record_id = "U1" })
      t.refused("settled", "collect", record{ record_id = "U1", quantity = 501 })
      t.refused("not_reported", "rate", { record_id = "U1" })
      t.equal(balance(t, "hq"), decimal("-30", 4))
    end,
    ["a dispute allows a correction of its record only"] = function(t)
      november(t)
      t.run("collect", record{ record_id = "U1" })
      t.run("collect", record{ record_id = "U2" })
      t.run("rate", { record_id = "U1" })
      t.run("rate", { record_id = "U2" })
      t.call("settlement", "dispute", { payer = "hq", number = 1, reason = "never connected" })
      t.refused("settled", "collect", record{ record_id = "U2", quantity = 1 })
      t.run("collect", record{ record_id = "U1", quantity = 100 })
      t.run("rate", { record_id = "U1" })
      t.equal(balance(t, "hq"), decimal("-66", 4))
      t.equal(t.get("settlement.entries", "CNY", "hq", 1).state, "replaced")
      t.equal(t.get("settlement.entries", "CNY", "hq", 3).corrects, 1)
    end,
    ["only the carrier reports, or level 1 for it"] = function(t)
      november(t)
      t.refused("not_the_carrier", "report", record{ record_id = "U1" })
      t.as("clerk@coop")
      t.refused("forbidden", "collect", record{ record_id = "U1" })
      t.run("report", record{ record_id = "U1" })
      t.as("clerk@hq") -- tries to take over a record of another carrier
      t.refused("not_the_carrier", "report", record{ record_id = "U1", from_province = "37", to_province = "11" })
    end,
    ["a record that cannot be priced is refused"] = function(t)
      november(t)
      t.refused("no_company", "collect", record{ record_id = "U1", to_province = "99" })
      t.refused("same_province", "collect", record{ record_id = "U1", to_province = "11" })
      t.run("collect", record{ record_id = "U1", service = "data" })
      t.refused("no_tariff", "rate", { record_id = "U1" })
      t.run("collect", record{ record_id = "U2", day = "2025-12-31" })
      t.refused("no_tariff", "rate", { record_id = "U2" })
      t.run("collect", record{ record_id = "U3", day = "2026-12-01" })
      t.refused("period", "rate", { record_id = "U3" }) -- December is not open
      t.refused("no_such_record", "rate", { record_id = "U4" })
    end,
    ["only existing days are accepted"] = function(t)
      november(t)
      t.refused("day", "collect", record{ record_id = "U1", day = "2026-11-31" })
      t.refused("day", "collect", record{ record_id = "U1", day = "05.11.2026" })
      t.refused("from_day", "store", { table = "tariffs", row = {
        service = "voice", from_day = "01/12/2026", unit = "minute", price = "0.01" } })
    end,
    ["a record that cannot be settled is set aside and does not block others"] = function(t)
      november(t)
      t.run("collect", record{ record_id = "A no tariff", service = "data" })
      t.run("collect", record{ record_id = "B too much", quantity = 1000000 })
      t.run("collect", record{ record_id = "C good" })
      t.equal(t.run("rate_next", { month = "2026-11", count = 10 }), 3)
      t.equal(t.get("usage", "A no tariff").problem, "no_tariff")
      t.equal(t.get("usage", "B too much").problem, "limit_exceeded")
      t.equal(t.get("usage", "B too much").amount, nil)
      t.equal(balance(t, "hq"), decimal("-60", 4))
      t.equal(t.get("usage", "C good").state, "settled")
      t.equal(t.run("rate_next", { month = "2026-11", count = 10 }), 0)
      t.store("tariffs", { service = "data", from_day = "2026-01-01", unit = "MB", price = "0.01" })
      t.call("settlement", "set_limit", { party = "hq", limit = 100000 })
      t.equal(t.run("take_up", { month = "2026-11", count = 10 }), 2)
      t.equal(t.run("rate_next", { month = "2026-11", count = 10 }), 2)
      t.equal(t.get("usage", "A no tariff").state, "settled")
      t.equal(t.get("usage", "B too much").problem, nil)
    end,
    ["records are set aside if their month is not open"] = function(t)
      november(t)
      t.run("collect", record{ record_id = "U1", day = "2026-12-01" })
      t.run("collect", record{ record_id = "U2", day = "2026-12-01", to_province = "12" })
      t.run("rate_next", { month = "2026-12", count = 10 })
      t.equal(t.get("usage", "U1").problem, "no_open_period")
      t.equal(t.get("usage", "U2").state, "internal") -- nothing is owed for it
      t.call("settlement", "open_period", { period = "2026-12" })
      t.run("rate", { record_id = "U1" })
      t.equal(t.get("usage", "U1").state, "settled")
    end,
    ["level 1 can set a record aside"] = function(t)
      november(t)
      t.store("companies", { province = "44", name = "Guangdong", node = "hk" }) -- no such node
      t.run("collect", record{ record_id = "U1", to_province = "44" })
      t.run("collect", record{ record_id = "U2" })
      t.refused("hk", "rate_next", { month = "2026-11", count = 10 })
      t.run("set_aside", { record_id = "U1", problem = "wrong node" })
      t.equal(t.run("rate_next", { month = "2026-11", count = 10 }), 1)
      t.as("clerk@coop")
      t.refused("forbidden", "set_aside", { record_id = "U1", problem = "mine" })
    end,
    ["a correction is settled by rate, even in a closed month"] = function(t)
      november(t)
      t.run("collect", record{ record_id = "U1" })
      t.run("rate", { record_id = "U1" })
      t.call("settlement", "close_period", { period = "2026-11" })
      t.call("settlement", "dispute", { payer = "hq", number = 1, reason = "never connected" })
      t.run("collect", record{ record_id = "U1", quantity = 100 })
      t.equal(t.run("rate_next", { month = "2026-11", count = 10 }), 0)
      t.run("rate", { record_id = "U1" })
      t.equal(t.get("usage", "U1").state, "settled")
      t.equal(balance(t, "hq"), decimal("-6", 4))
    end,
    ["a month is rated, closed and netted"] = function(t)
      november(t)
      for i = 1, 3 do
        t.run("collect", record{ record_id = "to coop " .. i })
        t.run("collect", record{ record_id = "to hq " .. i, from_province = "37",
                                 to_province = "11", quantity = 100 * i })
      end
      t.equal(t.run("rate_next", { month = "2026-11", count = 4 }), 4)
      t.equal(t.run("rate_next", { month = "2026-11", count = 4 }), 2)
      t.call("settlement", "close_period", { period = "2026-11" })
      local payments = t.find("settlement.payments", { period = "2026-11", currency = "CNY" })
      t.equal(#payments, 1)
      t.equal(payments[1].from, "hq")
      t.equal(payments[1].due, decimal("144", 4)) -- 3 x 60 - (6 + 12 + 18)
    end,
  },
}
