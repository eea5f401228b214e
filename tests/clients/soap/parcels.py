# The SOAP client zeep stores a row, reads it back and gets a fault: tests/end_to_end/soap.
import datetime, decimal, sys, zeep
from zeep.wsse.username import UsernameToken

node = zeep.Client(sys.argv[1], wsse=UsernameToken("admin", sys.argv[2])).service
node.Store_parcels(
    row={"id": "python", "owner": "长沙 & <sons>", "price": decimal.Decimal("1234567890123.456"), "number": 2**63 - 1, "state": "new"},
    expect_row="absent",
)
try:
    node.Transaction(
        step=[
            {"send_all": {"parcels": [{"id": "python"}]}},
            {"Store_parcels": {"row": {"id": "python", "owner": "x", "price": 1, "number": 1, "state": "new"}, "expect": {"state": "new"}}},
        ]
    )
    sys.exit("no conflict")
except zeep.exceptions.Fault as fault:
    assert (fault.detail[0][0].text, fault.detail[0][-1].text) == ("conflict", "2"), fault
assert node.List_parcels(id="python", last_change=True).last_change[0].author == "admin@hq"
row = node.Get_parcels(id="python", consistency="latest", min_height=1)
print(row.owner, row.price, row.number, row.state)
sent = datetime.datetime(2026, 11, 5, 8, 30, tzinfo=datetime.timezone.utc)
node.send(id="python", sent=sent)
assert node.Get_parcels(id="python").sent == sent
try:
    node.send(id="python", sent=sent)
except zeep.exceptions.Fault as fault:
    code, reason = fault.detail[0][:2]
    print(code.text, reason.text.split(": ")[-1])
