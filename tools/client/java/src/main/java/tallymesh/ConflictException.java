package tallymesh;

/** What the operation expects does not hold. Read again, and submit a new operation. */
public final class ConflictException extends RefusedException {
  private static final long serialVersionUID = 1;

  ConflictException(Receipt receipt) { super(receipt); }
}
