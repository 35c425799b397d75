"""The data that the apps exchange."""

from pydantic import BaseModel, Field


class Order(BaseModel):
    item: str = Field(min_length=1)
    total: int = Field(gt=0)


class NewOrder(Order):
    id: str = Field(pattern=r"^[A-Za-z0-9-]{1,64}$")


class Sale(Order):
    order_id: str
