// A client that Axis 1.4 generates stores a row, reads it back and gets a fault: tests/end_to_end/soap.
import generated.*;
import java.math.BigDecimal;
import java.util.Calendar;

public class ParcelsClient {
  public static void main(String[] args) throws Exception {
    var node = (Parcels_bindingStub) new ParcelsLocator().getparcels_port();
    node.setUsername("admin");
    node.setPassword(args[0]);

    var parcel = new Row_parcels("java", "长沙 & <sons>", new BigDecimal("1234567890123.456"), Long.MAX_VALUE,
        Row_parcelsState.fromString("new"), null);
    var step = new Step();
    step.setStore_parcels(new Step_Store_parcels(parcel, null, RowPresence.absent));
    node.transaction(new Step[] {step});
    var old = new Expect_parcels();
    old.setOwner(parcel.getOwner());
    node.store_parcels(parcel, old, null);
    var row = node.get_parcels("java", "latest", null);
    System.out.println(row.getOwner() + " " + row.getPrice() + " " + row.getNumber() + " " + row.getState());
    node.send("java", Calendar.getInstance());
    try {
      node.send("java", Calendar.getInstance());
    } catch (Refusal why) {
      System.out.println(why.getCode() + " " + why.getReason().replaceAll(".*: ", ""));
    }
  }
}
