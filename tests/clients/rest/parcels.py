# Stores a row, calls an action and reads the row, with a client that OpenAPI Generator generates:
# tests/end_to_end/clients. Usage: python3 parcels.py URL TOKEN
import datetime, sys
import openapi_client as api

settings = api.Configuration(host=sys.argv[1])
settings.access_token = sys.argv[2]
node = api.DefaultApi(api.ApiClient(settings))
number = str(2**63 - 2)
received = datetime.datetime(2026, 11, 5, 8, 30, tzinfo=datetime.timezone.utc)

row = api.ParcelsRow(number=number, owner="长沙", price="1234567890123.456", pin="1234")
arguments = api.StoreParcelsArguments(table="parcels", row=row)
accepted = node.submit_operation(api.StoreParcels(contract="parcels", action="store", arguments=arguments))
assert node.get_receipt(accepted.id, wait="finalized").ok

arguments = api.CallReceiptArguments(number=number, received=received)
called = node.submit_operation(api.CallReceipt(contract="parcels", action="receipt", arguments=arguments), wait="finalized")
assert called.ok

row.received, row.pin = received, None  # the pin is hidden
assert node.get_row_parcels(number).row == row
assert [each.row for each in node.list_rows_parcels().rows] == [row]

# Integers are strings also where the description has no types.
assert called.events[0].what == {"number": number}
for change in node.trace_operation(called.id).changes[0], node.list_changes("parcels.parcels").changes[0]:
    assert change.key == [number] and change.after["number"] == number
