-- Administrative divisions of China (GB/T 2260), from province to village. The fields have the same
-- names as the columns of the published CSV files, so `tally store` can load these unchanged. Codes
-- are texts, since they can start with a zero.

local everyone = { "level1", "level2", "level3", "service" }
local maintainers = { role("maintainer", everyone), role("admin", everyone) }
local name = text{max=64, min=1}
local province_code = text{max=2, min=2}
local city_code = text{max=4, min=4}
local area_code = text{max=6, min=6}
local street_code = text{max=9, min=9}

local function labels(own)
  own.code, own.name = { en = "Code", zh = "区划代码" }, { en = "Name", zh = "名称" }
  return own
end
local province = { en = "Province code", zh = "省级代码" }
local city = { en = "City code", zh = "地级代码" }
local area = { en = "County code", zh = "县级代码" }
local street = { en = "Township code", zh = "乡级代码" }

return {
  contract = "divisions", version = 1,
  tables = {
    provinces = {
      label  = { en = "Provinces", zh = "省级行政区" },
      key    = { "code" },
      fields = { code = province_code, name = name },
      labels = labels{},
      read = everyone, store = everyone, delete = maintainers,
    },
    cities = {
      label  = { en = "Cities", zh = "地级行政区" },
      key    = { "code" },
      fields = { code = city_code, name = name, provinceCode = province_code },
      labels = labels{ provinceCode = province },
      index  = { {"provinceCode"} },
      read = everyone, store = everyone, delete = maintainers,
    },
    areas = {
      label  = { en = "Counties", zh = "县级行政区" },
      key    = { "code" },
      fields = { code = area_code, name = name, cityCode = city_code, provinceCode = province_code },
      labels = labels{ cityCode = city, provinceCode = province },
      index  = { {"provinceCode"}, {"cityCode"} },
      read = everyone, store = everyone, delete = maintainers,
    },
    streets = {
      label  = { en = "Townships", zh = "乡镇街道" },
      key    = { "code" },
      fields = { code = street_code, name = name, areaCode = area_code, cityCode = city_code,
                 provinceCode = province_code },
      labels = labels{ areaCode = area, cityCode = city, provinceCode = province },
      index  = { {"provinceCode"} },
      read = everyone, store = everyone, delete = maintainers,
    },
    villages = {
      label  = { en = "Villages", zh = "村和社区" },
      key    = { "code" },
      fields = { code = text{max=12, min=12}, name = name, streetCode = street_code,
                 areaCode = area_code, cityCode = city_code, provinceCode = province_code },
      labels = labels{ streetCode = street, areaCode = area, cityCode = city, provinceCode = province },
      index  = { {"provinceCode"} },
      read = everyone, store = everyone, delete = maintainers,
    },
  },
  tests = {
    ["every level keeps divisions and reads those of others"] = function(t)
      t.as("importer@coop", "level2")
      t.store("provinces", { code = "37", name = "山东省" })
      t.as("importer@hq", "level1")
      t.equal(t.get("provinces", "37").name, "山东省")
      t.store("provinces", { code = "37", name = "Shandong" })
      t.equal(t.get("provinces", "37").name, "Shandong")
      t.refused("forbidden", "delete", { table = "provinces", key = { "37" } })
      t.as("importer@hq", "level1", { "maintainer" })
      t.delete("provinces", "37")
      t.equal(t.get("provinces", "37"), nil)
    end,
    ["a code of another length is refused"] = function(t)
      t.as("importer@hq", "level1")
      t.refused("out_of_range", "store", { table = "provinces", row = { code = "3", name = "?" } })
      t.refused("out_of_range", "store", { table = "provinces", row = { code = "370", name = "?" } })
      t.refused("missing_field", "store", { table = "provinces", row = { code = "37" } })
    end,
    ["what belongs to a province is found by it"] = function(t)
      t.as("importer@hq", "level1")
      t.store("cities", { code = "3701", name = "济南市", provinceCode = "37" })
      t.store("cities", { code = "3702", name = "青岛市", provinceCode = "37" })
      t.store("cities", { code = "1101", name = "市辖区", provinceCode = "11" })
      t.equal(#t.find("cities", { provinceCode = "37" }), 2)
    end,
  },
}
