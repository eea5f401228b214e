package tallymesh;

/** The operation is final, and has changed nothing. The code is the result in its receipt. */
public class RefusedException extends TallymeshException {
  private static final long serialVersionUID = 1;
  private final transient Receipt receipt;

  RefusedException(Receipt receipt) {
    super(receipt.result(),
        "operation " + receipt.id() + " was refused" + (receipt.step() > 0 ? " in step or row " + receipt.step() : "") + ": "
            + receipt.result() + " (" + receipt.detail() + ")",
        null);
    this.receipt = receipt;
  }

  /** {@return the receipt of the operation} */
  public Receipt receipt() { return receipt; }
}
