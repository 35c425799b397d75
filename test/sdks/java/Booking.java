/** The methods of the actor Till. The SDK calls only those of an interface. */
public interface Booking {
  int book();
}
