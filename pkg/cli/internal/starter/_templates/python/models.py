"""The data that the apps exchange."""

from pydantic import BaseModel, Field


class Order(BaseModel):
    item: str = Field(min_length=1)
    total: int = Field(gt=0)


class Sale(Order):
    order_id: str
