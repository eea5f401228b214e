"""An application of tests/end_to_end/client_packages."""
import os

from tallymesh import Client, Gateway, Operation

with Client(Gateway(os.environ["URL"], os.environ["TOKEN"]), key_file=os.environ["KEY_FILE"]) as client:
    for price in "1.5", "2.5":
        client.submit(Operation.store("shop.samples", {"id": 1, "price": price}))
    for change in client.history("shop.samples", 1):
        print(change.author, change.after and change.after["price"])
