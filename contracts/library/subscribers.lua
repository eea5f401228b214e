-- The subscribers of provincial companies and their products. Each company sees and changes only its
-- own rows, and headquarters reads all. See CONTRACTS.md.

local own = party_in("company") -- the field names the company's node
local company = text{max=64, min=1}
local number = text{max=20, min=1}
local product = text{max=32, min=1}
local fee = decimal{scale=2, min=0, currency="CNY"}
local readers = { "level1", own }

return {
  contract = "subscribers", version = 1,
  refusals = {
    no_such_subscriber = { en = "There is no subscriber with this number.", zh = "没有这个用户编号。" },
    suspended          = { en = "The subscriber is suspended.", zh = "该用户已停机。" },
  },
  tables = {
    subscribers = {
      label  = { en = "Subscribers", zh = "用户" },
      key    = { "company", "number" },
      fields = { company = company, number = number, name = text{max=64, min=1},
                 state = one_of{"active", "suspended"}, joined = datetime,
                 address = optional(text{max=200}) },
      labels = { company = { en = "Company", zh = "公司" }, number = { en = "Number", zh = "用户编号" },
                 name = { en = "Name", zh = "姓名" }, state = { en = "State", zh = "状态" },
                 ["state.active"] = { en = "Active", zh = "正常" },
                 ["state.suspended"] = { en = "Suspended", zh = "停机" },
                 joined = { en = "Joined", zh = "入网时间" }, address = { en = "Address", zh = "地址" } },
      personal = { "name", "address" },
      index  = { {"company", "state"}, {"company", "joined"} },
      read   = readers,
      hide   = { address = { own, role("auditor", "level1") } },
      store  = { role("clerk", own) },
      delete = { role("manager", own) }, erase = { role("manager", own) },
    },
    products = {
      label  = { en = "Products", zh = "订购产品" },
      key    = { "company", "number", "product" },
      fields = { company = company, number = number, product = product, monthly_fee = fee },
      labels = { company = { en = "Company", zh = "公司" }, number = { en = "Number", zh = "用户编号" },
                 product = { en = "Product", zh = "产品" }, monthly_fee = { en = "Monthly fee", zh = "月租" } },
      references = { { fields = {"company", "number"}, table = "subscribers" } },
      read   = readers,
      store  = { role("clerk", own) }, delete = { role("clerk", own) }, erase = { role("manager", own) },
    },
  },
  actions = {
    change_plan = {
      label = { en = "Change plan", zh = "变更套餐" },
      doc = "Replaces all products of an active subscriber.", may = { role("clerk", own) },
      params = { company = company, number = number,
                 products = list{ record{ product = product, monthly_fee = fee }, min=1, max=50 } },
      run = function(ctx, p)
        local subscriber = ctx.require(ctx.get("subscribers", p.company, p.number), "no_such_subscriber")
        ctx.require(subscriber.state == "active", "suspended")
        for _, old in ipairs(ctx.find("products", { company = p.company, number = p.number })) do
          ctx.delete("products", p.company, p.number, old.product)
        end
        for _, new in ipairs(p.products) do
          ctx.store("products", { company = p.company, number = p.number, product = new.product,
                                  monthly_fee = new.monthly_fee })
        end
      end },
  },
  tests = {
    ["a company sees and changes only its own rows, as far as the roles allow"] = function(t)
      local row = { company = "north", number = "1", name = "王芳", state = "active",
                    joined = "2026-01-05T09:00:00+08:00", address = "济南" }
      t.as("new@north", "level3")
      t.refused("forbidden", "store", { table = "subscribers", row = row })
      t.as("li@south", "level3", { "clerk", "manager" })
      t.refused("forbidden", "store", { table = "subscribers", row = row })
      t.as("chen@north", "level3", { "clerk" })
      t.store("subscribers", row)
      t.refused("forbidden", "delete", { table = "subscribers", key = { "north", "1" } })
      t.as("new@north")
      t.equal(t.visible("subscribers", "north", "1").address, "济南")
      t.as("li@south")
      t.equal(t.visible("subscribers", "north", "1"), nil)
      t.as("zhao@hq", "level1")
      t.equal(t.visible("subscribers", "north", "1").address, nil)
      t.as("zhao@hq", "level1", { "auditor" })
      t.equal(t.visible("subscribers", "north", "1").address, "济南")
    end,

    ["a subscriber and the products are stored together, or not at all"] = function(t)
      local subscriber = { action = "store", arguments = { table = "subscribers", expect = "absent", row = {
        company = "north", number = "1", name = "王芳", state = "active", joined = "2026-01-05T01:00:00Z" } } }
      local function voice(number)
        return { action = "store", arguments = { table = "products", row = {
          company = "north", number = number, product = "voice", monthly_fee = 19 } } }
      end
      t.as("chen@north", "level3", { "clerk" })
      t.equal(t.refused("missing_reference", { subscriber, voice("2") }), 2)
      t.equal(t.get("subscribers", "north", "1"), nil)
      t.transaction{ subscriber, voice("1") }
      t.equal(t.refused("conflict", { subscriber, voice("1") }), 1)

      local plan = { company = "north", number = "1", products = { { product = "data", monthly_fee = "39.00" } } }
      t.run("change_plan", plan)
      t.equal(t.find("products", { company = "north" })[1].product, "data")
      t.store("subscribers", { company = "north", number = "1", state = "suspended" }, { state = "active" })
      t.refused("suspended", "change_plan", plan)
      t.as("li@south", "level3", { "clerk" })
      t.refused("forbidden", "change_plan", plan)
    end,
  },
}
